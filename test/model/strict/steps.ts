/**
 * A history of the strict model is a list of lines. The first one is the layout:
 *
 *   local, local3    one machine with the legs a and b, or a, b and c
 *   remote           host1 has a and runs the mirror; host2 serves b
 *   etcd, etcd3      the log is in etcd; host1 serves a, host2 serves b and stands by; host3 serves c
 *
 * The mirror is then full of data, healthy, and active on host1. Each further line is a step. A fault
 * that the mirror could not survive at that moment is left out (atlas.ts), so any history is valid.
 *
 * The client; RANGE is OFFSET+LENGTH, as in 8k+512:
 *
 *   write RANGE, fua RANGE, trim RANGE, flush, read RANGE
 *   commit RANGE                    a write and a flush
 *
 * Faults:
 *
 *   corrupt LEG RANGE               silently; with `all` for LEG, alike on all legs
 *   lose-write LEG RANGE            the leg silently returns to what it had before a flushed write
 *   write-directly LEG RANGE        as from a rescue system, while no daemon runs
 *   unplug LEG, plug LEG            a served leg's server is stopped and started
 *   destroy LEG                     it never returns
 *   kill-server LEG, kill-daemon
 *   power-cut HOST CACHE:LOSS...    HOST may be `all`. CACHE is a leg, `log` or `state`. LOSS is `all`,
 *                                   `pages` or `sectors`; a cache that is not listed loses nothing
 *   fill HOST PAGES, free           other programs leave so many pages of its system disk free
 *   lose-system-disk                of the machine that runs the mirror
 *   sleep SECONDS
 *
 * The owner:
 *
 *   boot [HOST]                     switches machines on, which start their services
 *   stop                            deactivates the mirror
 *   check
 *   wait                            does nothing, which must be enough after an ordinary power cut
 *   name LEG source|repair          `activate --source`, or `check --repair --from`
 *   replace LEG
 *   live-system                     stops the mirror, and starts it once from another system
 *   backup, rollback                each backup is also restored to a file and compared
 *   failover, failback              by hand, as docs/remote-legs.md says
 *   advice                          follows one step of `status --json`
 *   mend                            repairs the hardware, and follows the advice until the health is ok
 *   report                          `report` must name each crash, and exactly the planted blocks
 *   audit                           mends, checks, and reads everything; `report` must invent nothing
 *
 * After a request, `boot` or `plug`, `| N` lets the next step begin after N changes of files.
 */
export const LAYOUTS = ['local', 'local3', 'remote', 'etcd', 'etcd3'] as const;
export type Layout = (typeof LAYOUTS)[number];

export const SIZE_BYTES = 48 * 1024;
/** The only option that is not the default, which would make the mirror a single region. */
export const REGION_BYTES = 16 * 1024;
export const ALL = { offset: 0, length: SIZE_BYTES };

export type History = readonly string[];
