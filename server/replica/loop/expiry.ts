/**
 * Sweeps overdue rows. A row expires with an entry of the log, so that all replicas remove it at the same place. When a row is
 * due, the leader proposes an `expire` command, whose times make the state machine remove at most `expiredPerEntry` rows.
 * The sweep may fall behind. Writes (`named-expiry.ts`), reads (`requests/overdue-reads.ts`) and leases (`overdue-leases.ts`)
 * do not wait for it.
 *
 * An entry deletes about 400 keys, or a lease with all of its keys. While more are due, each tick begins a round of entries
 * (`round-size.ts`), unless the last one is in flight:
 *
 * - A round has an entry for each 400 deadlines that writers have added since the last one, so the sweep keeps up with them.
 * - Further entries work off the backlog. If that lasts long while clients use the node, a round has only one such entry,
 *   and a pause follows it. A lack of space ends the pauses.
 *
 * The command also deletes stored requests whose life has ended (`server/state/keys/once.ts`).
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Progress } from "../../raft/progress.ts";
import { encodeCommand } from "../../state/commands/command-codec.ts";
import { expiredPerEntry } from "../../state/rows/deadlines.ts";
import { isActive } from "../../state/keys/known-features.ts";
import { nextRequestEndMs } from "../../state/keys/stored-requests.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { nextRoundSize } from "./round-size.ts";

/**
 * While any key has a TTL, the log gets time stamps, because a node that starts continues from the newest one. A stamp costs a
 * sync on every node. So the pause is a share of the time until the next deadline, within these bounds.
 */
const stampPause = { minMs: 1_000, maxMs: 60_000, share: 0.01 };

/** Stored requests are deleted this late, so that one entry deletes many, or new requests delete them without an entry. */
const sweepDelayMs = 60_000;

const command = encodeCommand({ op: "expire" });

export interface ExpiryOptions extends Pick<
  ReplicaParts,
  | "deadlines"
  | "groupSpace"
  | "history"
  | "logTime"
  | "machine"
  | "nowMs"
  | "quota"
  | "raft"
  | "traffic"
  | "writes"
> {
  /** Called when a command was added to `writes`. */
  readonly added: () => void;
}

/** A backlog yields to requests after this time. */
const yieldsAfterMs = 1_000;
/** The pause is this many times the round. It has a maximum, because a round also waits for the network and for other writes. */
const [pauseFactor, pauseMsMax] = [4, 200];

export class Expiry {
  readonly #options: ExpiryOptions;
  #underWay = 0;
  /** The entries of a round for the backlog. */
  #roundSize = 1;
  #roundBeganMs = 0;
  #backlogBeganMs = 0;
  #pausedUntilMs = 0;
  /** The part of `machine.addedDeadlines` that needs no further entries. */
  #coveredDeadlines = 0;
  /** Every entry of the round that is applied has removed as many rows as it may. So more are due. */
  #isFull = false;

  constructor(options: ExpiryOptions) {
    this.#options = options;
  }

  tick(): void {
    this.#options.deadlines.update();
    if (this.#underWay > 0) return;
    const nowMs = this.#options.nowMs();
    if (!this.#isFull) {
      this.#roundSize = 1;
      this.#backlogBeganMs = nowMs;
      this.#coveredDeadlines = this.#options.machine.addedDeadlines ?? 0;
    }
    const count = this.#entriesForWriters() + this.#entriesForBacklog(nowMs);
    if (count === 0) return;
    this.#isFull = true;
    this.#roundBeganMs = nowMs;
    while (this.#underWay < count && this.#isDue() && this.#propose());
    if (this.#underWay === 0) this.#isFull = false;
  }

  #entriesForWriters(): number {
    const added = (this.#options.machine.addedDeadlines ?? 0) - this.#coveredDeadlines;
    const count = Math.floor(added / expiredPerEntry);
    this.#coveredDeadlines += count * expiredPerEntry;
    return Math.max(0, count);
  }

  #entriesForBacklog(nowMs: number): number {
    const { groupSpace, history, quota, traffic } = this.#options;
    // If the history falls far behind, all writes wait for it.
    if (this.#isFull && history?.isBehind === true) return 0;
    const yields =
      nowMs - this.#backlogBeganMs >= yieldsAfterMs &&
      !traffic.isIdle(nowMs) &&
      (groupSpace.shortage ?? quota.shortage) === null;
    if (!yields) return this.#roundSize;
    this.#roundSize = 1;
    return nowMs < this.#pausedUntilMs ? 0 : 1;
  }

  /** The time until this node has to remove a key. Infinity unless it leads. It reads no data, so it cannot fail. */
  get idleMs(): number {
    const { deadlines, raft } = this.#options;
    return raft.role.kind === "leader" ? 1 - deadlines.sinceFirstMs : Infinity;
  }

  #isDue(): boolean {
    const { deadlines, machine, raft, logTime } = this.#options;
    const { nextDeadlineMs } = machine;
    const { role } = raft;
    const sweepMs = isActive(machine.applied.configuration, "lasting-requests")
      ? nextRequestEndMs(machine.requests) + sweepDelayMs
      : Infinity;
    if (!deadlines.hasDeadlines && sweepMs === Infinity) return false;
    if (role.kind !== "leader" || role.transfer !== null) return false;
    const timeMs = logTime.nowMs(role.logTimeMs);
    if (sweepMs < timeMs || deadlines.sinceFirstMs > 0) return true;
    if (nextDeadlineMs === null) return false;
    const sinceStampMs = timeMs - machine.applied.appliedTimeMs;
    if (sinceStampMs < stampPause.minMs) return false;
    const pauseMs = Math.min(stampPause.maxMs, stampPause.share * (nextDeadlineMs - timeMs));
    return sinceStampMs >= pauseMs || this.#mayHaveRestart(role.progress);
  }

  /** Whether another member is down or catches up. It needs a recent stamp, because it may lead soon after its start. */
  #mayHaveRestart(progress: ReadonlyMap<NodeId, Progress>): boolean {
    const { self } = this.#options.raft;
    return [...progress].some(([id, { flow }]) => id !== self && flow.kind !== "replicate");
  }

  #propose(): boolean {
    const { writes, nowMs, added } = this.#options;
    const isAdded = writes.add(command, nowMs(), (answer) => {
      this.#underWay--;
      const keys = answer.ok && answer.result.op === "expired" ? answer.result.keys : [];
      this.#isFull &&= keys.length >= expiredPerEntry;
      if (this.#underWay === 0 && this.#isFull) this.#adapt();
    });
    if (!isAdded) return false;
    this.#underWay++;
    added();
    return true;
  }

  #adapt(): void {
    const nowMs = this.#options.nowMs();
    const tookMs = nowMs - this.#roundBeganMs;
    this.#roundSize = nextRoundSize(this.#roundSize, tookMs);
    // A round for the writers alone does not prolong the pause, or the backlog would never end.
    if (this.#roundBeganMs >= this.#pausedUntilMs)
      this.#pausedUntilMs = nowMs + Math.min(pauseMsMax, pauseFactor * tookMs);
  }
}
