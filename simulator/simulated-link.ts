/**
 * Simulates the connection to a leg on another machine, and its server. The rules are the real ones
 * (nbd/reconnect/reconnect-rules.ts).
 *
 *   operation ─▶ ReconnectRules ─▶ command at the server ──reply──▶ next command, or the operation ends
 *                                   └──the connection ends──▶ ReconnectRules repeats the command;
 *                                                             the server may also carry out the first one
 *
 * The server grants the next attachment only after the commands of earlier ones have ended.
 */
import { invariant } from '../src/core/invariant.ts';
import type { LegCommand, SessionEffect } from '../src/nbd/reconnect/reconnect-rules.ts';
import { ReconnectRules } from '../src/nbd/reconnect/reconnect-rules.ts';
import { type RemoteOperation, sectorFilter } from './operations.ts';
import type { LinkTraits } from './scenario.ts';

const EIO = 5;

interface Command {
  readonly operation: RemoteOperation;
  readonly command: LegCommand;
}

export class SimulatedLink {
  readonly #traits: LinkTraits;
  readonly #session = new ReconnectRules();
  readonly #operations = new Map<number, RemoteOperation>();
  readonly #ids = new Map<RemoteOperation, number>();
  #nextId = 0;
  #incarnation = 0;
  /** The commands at the server, by the id of their request. */
  #commands = new Map<number, Command>();
  /** Commands of earlier attachments that have not ended. After `connect` none, except with a planted bug. */
  #earlier: readonly Command[] = [];

  /** Is connected. */
  constructor(traits: LinkTraits) {
    this.#traits = traits;
    this.#session.start();
    this.#attach();
  }

  get isAttached(): boolean {
    return this.#session.isAttached;
  }

  begin(operation: RemoteOperation): void {
    const id = this.#nextId;
    this.#nextId += 1;
    this.#operations.set(id, operation);
    this.#ids.set(operation, id);
    this.#carryOut(this.#session.step({ kind: 'request', id, request: operation.request() }));
  }

  /** The server has a command of `operation`. */
  hasCommandOf(operation: RemoteOperation): boolean {
    return this.#commands.has(this.#ids.get(operation) ?? -1);
  }

  /** The server replies. Returns true if `operation` has ended. */
  reply(operation: RemoteOperation, isOk: boolean): boolean {
    const id = this.#ids.get(operation) ?? -1;
    const current = this.#commands.get(id);
    invariant(current !== undefined, `${operation.name} has a command at the server`);
    this.#commands.delete(id);
    if (isOk) operation.execute(current.command);
    this.#executeLate();
    this.#carryOut(this.#session.step({ kind: 'replied', id, error: isOk ? 0 : EIO }));
    return !this.#ids.has(operation);
  }

  /** A late command does harm only after its repetition has ended. */
  #executeLate(): void {
    const isLate = ({ operation }: Command) => !this.#ids.has(operation);
    const late = this.#earlier.find(isLate);
    if (late === undefined) return;
    late.operation.execute(late.command);
    this.#earlier = this.#earlier.filter((command) => command !== late);
  }

  disconnect(): boolean {
    if (!this.isAttached) return false;
    const place = { attachment: this.#session.attachment, connection: 0 };
    this.#carryOut(this.#session.step({ kind: 'disconnected', place }));
    return true;
  }

  /**
   * `luck` selects the commands of earlier attachments that the server carries out. `reboot` is called
   * when they have ended, if the host of the leg loses its cache. Returns the effect of that.
   */
  connect(luck: number, reboot: (() => void) | null): { readonly isCertain: boolean } | null {
    this.#earlier = this.endCommands(this.#earlier, luck);
    if (reboot !== null) {
      this.#incarnation += 1;
      reboot();
    }
    return this.#attach();
  }

  /** Returns those that have not ended: none. A planted bug replaces it. */
  endCommands(commands: readonly Command[], luck: number): readonly Command[] {
    const isCarriedOut = sectorFilter(luck);
    for (const [index, { operation, command }] of commands.entries()) {
      if (isCarriedOut(index)) operation.execute(command);
    }
    return [];
  }

  #attach(): { readonly isCertain: boolean } | null {
    const { hasFua, isTrusted } = this.#traits;
    const incarnation = isTrusted ? `incarnation ${this.#incarnation}` : null;
    const effects = this.#session.step({
      kind: 'connected',
      place: { attachment: this.#session.attachment, connection: 0 },
      server: {
        incarnation,
        hasFua,
        hasMultiConn: false,
        hasWriteZeroes: true,
        commandBytesMax: Infinity,
      },
    });
    this.#carryOut(effects);
    return effects.find((effect) => effect.kind === 'cacheLost') ?? null;
  }

  #carryOut(effects: readonly SessionEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'send') {
        const operation = this.#operations.get(effect.id);
        invariant(operation !== undefined, 'only requests without a reply are sent');
        this.#commands.set(effect.id, { operation, command: effect.command });
      } else if (effect.kind === 'disconnect') {
        this.#earlier = [...this.#earlier, ...this.#commands.values()];
        this.#commands = new Map();
      } else if (effect.kind === 'ended') {
        const operation = this.#operations.get(effect.id);
        this.#operations.delete(effect.id);
        if (operation !== undefined) this.#ids.delete(operation);
      }
    }
  }
}
