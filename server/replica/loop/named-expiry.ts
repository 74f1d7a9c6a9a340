/**
 * Makes writes find overdue keys missing, however late the sweep is. While any row may be overdue, the leader puts an `expire`
 * with the keys of a batch of commands before that batch. All of them get the same time stamp:
 *
 *     incr a, touch b   ─►   expire [a, b], incr a, touch b
 *
 * The `expire` also names what the values of puts claim, as in a unique index, so that an overdue key holds no claim.
 *
 * The leader does not look at these rows, because they may be on the disk, and entries in flight may change them.
 * The deletion has an entry of its own, because watchers get only the last change of a key in an entry.
 *
 * Each `expire` gets its time of day here, so that no command carries the time of a clock that has been corrected since.
 */

import { index } from "../../raft/entry.ts";
import { decodeCommand, encodeCommand, isExpire } from "../../state/commands/command-codec.ts";
import {
  commandHeaderBytes,
  frameCommand,
  machineIn,
  machineNumbers,
  readCommandHeader,
} from "../../state/commands/command-header.ts";
import type { Command } from "../../state/commands/command.ts";
import { expireCommandsOf } from "../../state/keys/expire.ts";
import { namedKeysOf } from "../../state/keys/named-keys.ts";
import type { ReplicaParts } from "./replica-options.ts";

export type NamedExpiryOptions = Pick<
  ReplicaParts,
  "deadlines" | "machine" | "nowMs" | "raft" | "self"
>;

/** Maximum wait for the time of day. It ends before a waiting write fails (`leaderlessHoldMs`). */
const clockWaitMs = 1_500;

const isForKeys = (frame: Uint8Array): boolean => machineIn(frame) === machineNumbers.keys;
const isExpiry = (frame: Uint8Array): boolean =>
  isExpire(frame, commandHeaderBytes) && isForKeys(frame);

export class NamedExpiry {
  readonly #options: NamedExpiryOptions;
  /** The last turn has left committed entries unapplied. Other nodes may have acknowledged them. */
  #isLagging = false;
  /** When commands began to wait for the time of day. Null while it is known. */
  #waitingSinceMs: number | null = null;

  constructor(options: NamedExpiryOptions) {
    this.#options = options;
  }

  /** Call it after a turn has applied its entries. */
  applied(): void {
    const { deadlines, raft } = this.#options;
    this.#isLagging = raft.log.appliedIndex < raft.log.commitIndex;
    if (this.#waitingSinceMs !== null && deadlines.now.wallMs !== undefined)
      this.#waitingSinceMs = null;
  }

  /** The commands that the leader appends now. They end with one for each of `frames`. Null if they must wait, as for the time of day. */
  entriesFor(frames: readonly Uint8Array[]): readonly Uint8Array[] | null {
    const { deadlines, raft, self } = this.#options;
    if (raft.role.kind !== "leader") return frames;
    deadlines.update();
    const isNew = this.#hasOlderEntries;
    const names = isNew || deadlines.mayHaveOverdue || (this.#isLagging && deadlines.hasDeadlines);
    if (!names && !frames.some(isExpiry)) return frames;
    const keys = names ? this.#namesIn(frames.filter((frame) => !isExpiry(frame))) : [];
    const { wallMs } = deadlines.now;
    if (wallMs === undefined && (isNew || deadlines.dates === "waiting")) {
      if (namedKeysOf(commandsIn(frames), null).length > 0 && this.#waitsForClock()) return null;
    }
    // No write of this node has the number 0, so no client gets the result.
    const header = { origin: self, runId: 0, sequence: 0 };
    const own = expireCommandsOf(keys).map((command) =>
      frameCommand(header, encodeCommand(command)),
    );
    const all = [...own, ...frames];
    return wallMs === undefined ? all : all.map((frame) => this.#stamped(frame, wallMs));
  }

  #namesIn(frames: readonly Uint8Array[]): string[] {
    return this.#options.machine.readRows((rows) => namedKeysOf(commandsIn(frames), rows));
  }

  /** Whether entries of earlier leaders are not applied yet. Their deadlines are unknown. */
  get #hasOlderEntries(): boolean {
    const { log, term } = this.#options.raft;
    return log.appliedIndex < log.lastIndex && log.term(index(log.appliedIndex + 1)) !== term;
  }

  #waitsForClock(): boolean {
    const nowMs = this.#options.nowMs();
    this.#waitingSinceMs ??= nowMs;
    return nowMs - this.#waitingSinceMs < clockWaitMs;
  }

  #stamped(frame: Uint8Array, wallMs: number): Uint8Array {
    if (!isExpiry(frame)) return frame;
    const [header, command] = [readCommandHeader(frame), decodeCommand(frame, commandHeaderBytes)];
    if (header === null || command.op !== "expire") return frame;
    if (command.keys === undefined && !this.#options.deadlines.hasOverdueDate) return frame;
    return frameCommand(header, encodeCommand({ ...command, wallMs: Math.max(0, wallMs) }));
  }
}

const commandsIn = (frames: readonly Uint8Array[]): Command[] =>
  frames
    .filter(isForKeys)
    .map((frame) => decodeCommand(frame, commandHeaderBytes))
    .filter((command) => command.op !== "refused" && command.op !== "newer");
