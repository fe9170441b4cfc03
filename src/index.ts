/** The library: what other programs import from `mirrorctl`. docs/api.md describes it. */
export type { ChangePlan } from './control/protocol/change-plan.ts';
export type {
  LegStatus,
  ObservedStatus as MirrorStatus,
} from './control/protocol/mirror-status.ts';
export type { LogDump } from './dirty-log/inspect/log-dump.ts';
export type { MirrorErrorCode } from './errors.ts';
// biome-ignore lint/performance/noBarrelFile: the entry point of the package
export { MirrorError } from './errors.ts';
export { createMirror, openMirror, readLog } from './library/open-mirror.ts';
export type {
  ActivateOptions,
  CreateOptions,
  LogOptions,
  Mirror,
  OpenOptions,
} from './library/public-types.ts';
export type { EngineEvent as MirrorEvent } from './state/schema/event.ts';
export type { NamedChange as Change } from './state/schema/named-change.ts';
export type { SettingsReport } from './state/schema/settings/setting-report.ts';
