/**
 * Sweeps overdue rows. A row expires with an entry of the log, so that all replicas remove it at the same place. When a row is
 * due, the leader proposes an `expire` command, whose times make the state machine remove at most `expiredPerEntry` rows.
 * The sweep may fall behind. Writes (`named-expiry.ts`), reads (`requests/overdue-reads.ts`) and leases (`overdue-leases.ts`)
 * do not wait for it.
 *
 * An entry deletes about 400 keys, or a lease with all of its keys. While more are due, `wave-pace.ts` decides the number of
 * entries. A long backlog yields to requests, unless space is short.
 *
 * The command also deletes stored requests whose life has ended (`server/state/keys/once.ts`).
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Progress } from "../../raft/progress.ts";
import { encodeCommand } from "../../state/commands/command-codec.ts";
import { expiredPerEntry } from "../../state/rows/deadlines.ts";
import { nextRequestEndMs } from "../../state/port/stored-requests.ts";
import type { ReplicaParts } from "./replica-options.ts";
import { WavePace } from "./wave-pace.ts";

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
  | "sliceBudget"
  | "traffic"
  | "writes"
> {
  /** Called when a command was added to `writes`. */
  readonly added: () => void;
}

/** A backlog yields to requests after this time, and then gets this share of the time. */
const [yieldsAfterMs, yieldingShare] = [1_000, 1 / 5];

export class Expiry {
  readonly #options: ExpiryOptions;
  #underWay = 0;
  readonly #pace: WavePace;
  #backlogBeganMs = 0;
  /** More rows are due: the sweep waits for a wave, or every applied entry of its wave has removed as many rows as it may. */
  #hasBacklog = false;

  constructor(options: ExpiryOptions) {
    this.#options = options;
    this.#pace = new WavePace(options.sliceBudget);
  }

  tick(): void {
    this.#options.deadlines.update();
    if (this.#underWay > 0) return;
    const nowMs = this.#options.nowMs();
    const added = (this.#options.machine.addedDeadlines ?? 0) / expiredPerEntry;
    const isDue = this.#isDue();
    this.#hasBacklog &&= isDue;
    if (!this.#hasBacklog) {
      this.#pace.reset(added, nowMs);
      this.#backlogBeganMs = nowMs;
    }
    if (!isDue) return;
    const count = this.#pace.entriesForWriters(added) + this.#entriesForBacklog(nowMs);
    // After another reset, this replica would be the last of those that wait for a wave.
    this.#hasBacklog = true;
    if (count === 0) return;
    while (this.#underWay < count && this.#isDue() && this.#propose());
    if (this.#underWay === 0) this.#hasBacklog = false;
  }

  #entriesForBacklog(nowMs: number): number {
    const { groupSpace, history, quota, traffic } = this.#options;
    // If the history falls far behind, all writes wait for it.
    if (this.#hasBacklog && history?.isBehind === true) return 0;
    const yields =
      nowMs - this.#backlogBeganMs >= yieldsAfterMs &&
      !traffic.isIdle(nowMs) &&
      (groupSpace.shortage ?? quota.shortage) === null;
    return this.#pace.entriesForBacklog(nowMs, yields ? yieldingShare : null);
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
    const sweepMs = nextRequestEndMs(machine.requests) + sweepDelayMs;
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
      this.#hasBacklog &&= keys.length >= expiredPerEntry;
      if (this.#underWay === 0) this.#pace.ended(nowMs());
    });
    if (!isAdded) return false;
    this.#underWay++;
    added();
    return true;
  }
}
