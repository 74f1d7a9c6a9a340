/**
 * Follows each follower on its *return*: from the moment at which it needs a snapshot until it has the entries that were
 * written meanwhile. The leader helps it in three ways, in this order:
 *
 *   1. The snapshot and the entries are sent faster than clients write (`sender.ts`, `raft/catch-up.ts`).
 *   2. The log keeps the entries after the snapshot, far beyond its usual size (`compaction.ts`).
 *   3. The *brake* halves the rate of writes, if the follower would not arrive otherwise.
 *
 * A sick follower must not slow the cluster down. So the brake is not used for a follower that is silent, that is too slow even for
 * half the rate, or whose return has failed repeatedly. And all followers together get it for a bounded time.
 *
 * The brake begins if the log after the snapshot has reached half of its limit, or if the follower has the snapshot and does not
 * gain on the leader. Writes then wait for a few ticks.
 */

import type { ReplicaPorts } from "../../ports.ts";
import type { Index, NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { LeaderRole } from "../../raft/role.ts";
import type { PeerActivity } from "../condition/peer-activity.ts";
import type { SnapshotSender } from "./sender.ts";

export interface ReturnsOptions extends Pick<ReplicaPorts, "inform" | "limits" | "log" | "warn"> {
  readonly raft: Raft;
  readonly sender: SnapshotSender;
  readonly activity: PeerActivity;
  /** Maximum bytes of the log during a return. */
  readonly keptBytesMax: () => number;
}

/** After this many failures, a return is a problem in health. */
const failuresMin = 3;
/** The speed of a follower is the number of entries that it takes in this time, divided by the number of new entries. */
const measureMs = 5_000;
/** A follower catches up in a reasonable time from this speed on. */
const speedMin = 1.1;
/** The brake is used for at most this time at once, and regains this part of the time without it. */
const brakeMsMax = 300_000;
const brakePart = 1 / 20;
/** With a smaller part of its snapshot when half of the log is used, a follower is too slow. */
const sentShareMin = 1 / 4;

interface Return {
  failures: number;
  /** The follower needs the entries after this one. Null if the log is not kept for the follower at present. */
  neededIndex: Index | null;
  /** The start of the current measurement. Null until the follower has the snapshot. */
  measured: { readonly atMs: number; readonly match: Index; readonly lastIndex: Index } | null;
  needsBrake: boolean;
}

export class Returns {
  readonly #options: ReturnsOptions;
  readonly #all = new Map<NodeId, Return>();
  #brakeLeftMs = brakeMsMax;
  #tickedMs = 0;

  constructor(options: ReturnsOptions) {
    this.#options = options;
  }

  /** Returning followers need the entries after this one. Null if there are none. */
  get neededIndex(): Index | null {
    let lowest: Index | null = null;
    for (const { neededIndex } of this.#all.values()) {
      if (neededIndex !== null && neededIndex < (lowest ?? Infinity)) lowest = neededIndex;
    }
    return lowest;
  }

  get isEmpty(): boolean {
    return this.#all.size === 0;
  }

  /** The followers whose return has failed repeatedly. */
  get failing(): NodeId[] {
    return [...this.#all].filter(([, { failures }]) => failures >= failuresMin).map(([id]) => id);
  }

  /** Does nothing if the follower is returning already. */
  begin(id: NodeId): void {
    if (this.#all.has(id)) return;
    this.#all.set(id, { failures: 0, neededIndex: null, measured: null, needsBrake: false });
    this.#options.inform?.(`node ${id} needs a snapshot, because the log lacks its next entries`);
  }

  /** `to` is null if the snapshot has failed for all followers that wait for it. */
  failed(to: NodeId | null, reason: string): void {
    for (const [id, each] of this.#all) {
      if (to === null ? each.measured !== null : id !== to) continue;
      each.failures++;
      this.#options.warn(
        `the snapshot for node ${id} has failed (attempt ${each.failures}): ${reason}`,
      );
    }
  }

  /** Call it when this node has lost the leadership. */
  stop(): void {
    this.#all.clear();
  }

  /** Call it before the log is compacted. */
  tick({ catchUp, progress }: LeaderRole, nowMs: number): void {
    for (const [id, each] of this.#all) {
      const match = progress.get(id)?.match;
      if (match === undefined) this.#all.delete(id);
      else if (this.#hasArrived(match)) {
        this.#all.delete(id);
        this.#options.inform?.(`node ${id} has caught up`);
      } else this.#follow(each, { id, match, nowMs, isBraking: catchUp.isBraking });
    }
    catchUp.isBraking = this.#brakes(catchUp.isBraking, nowMs);
  }

  /** Call it after the log was compacted. */
  compacted(): void {
    const { log, sender } = this.#options;
    for (const [id, each] of this.#all) {
      if (each.neededIndex === null || each.neededIndex >= log.firstIndex - 1) continue;
      if (each.neededIndex === sender.pinnedIndex) sender.abandon();
      each.neededIndex = null;
      this.failed(
        id,
        "the log has no room for all writes since the snapshot; check the disk and the network of that node, or free space on this node",
      );
    }
  }

  /** The usual size of the log is enough for the rest. */
  #hasArrived(match: Index): boolean {
    const { limits, log, raft } = this.#options;
    return match >= Math.min(raft.log.commitIndex, log.lastBeyond(limits.logBytesMax / 4));
  }

  #follow(
    each: Return,
    now: { id: NodeId; match: Index; nowMs: number; isBraking: boolean },
  ): void {
    const { activity, keptBytesMax, limits, log, sender } = this.#options;
    const { id, match, nowMs } = now;
    const silentMs = activity.silentMs(id, nowMs);
    const hasSnapshot = match >= log.firstIndex - 1;
    const needed = hasSnapshot ? match : sender.pinnedIndex;
    const isServed = silentMs < limits.snapshotTimeoutMs && !sender.lacksRoom(id);
    each.neededIndex = isServed && needed !== null && needed >= log.firstIndex - 1 ? needed : null;
    const { measured, neededIndex } = each;
    if (!hasSnapshot) {
      const isLate = neededIndex !== null && neededIndex < log.lastBeyond(keptBytesMax() / 2);
      each.needsBrake = isLate && (sender.isMaking || sender.sentShare(id) >= sentShareMin);
      each.measured = null;
    } else if (measured === null || nowMs - measured.atMs >= measureMs) {
      each.measured = { atMs: nowMs, match, lastIndex: log.lastIndex };
      if (measured !== null) {
        const speed = (match - measured.match) / (log.lastIndex - measured.lastIndex);
        const freeSpeed = now.isBraking ? speed / 2 : speed;
        each.needsBrake = freeSpeed < speedMin && 2 * freeSpeed >= speedMin;
      }
    }
    if (silentMs >= limits.snapshotRetryMs || each.failures >= failuresMin) each.needsBrake = false;
  }

  #brakes(wasBraking: boolean, nowMs: number): boolean {
    const gainedMs = (nowMs - this.#tickedMs) * (wasBraking ? -1 : brakePart);
    this.#brakeLeftMs = Math.min(brakeMsMax, this.#brakeLeftMs + gainedMs);
    this.#tickedMs = nowMs;
    if (this.#brakeLeftMs < (wasBraking ? 0 : brakeMsMax / 2)) return false;
    for (const [id, { needsBrake }] of this.#all) {
      if (!needsBrake) continue;
      if (!wasBraking)
        this.#options.warn(`heavy writes are slowed down, so that node ${id} can catch up`);
      return true;
    }
    return false;
  }
}
