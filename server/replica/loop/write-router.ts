/**
 * Brings commands into the log. A leader proposes the commands of its own clients and those that other nodes
 * forward to it. Any other node forwards the commands of its clients to the leader. The answer to a client
 * comes when its node applies the entry. Until the baseline of features is committed, all commands wait as without a leader.
 *
 * During a shortage of space, the leader tries each command on its rows (`space-reserve.ts`). The command then waits until
 * these rows are fetched from the disk.
 */

import type { ForwardRefused } from "../../protocol/peer-message.ts";
import { FetchQueue } from "./fetch-queue.ts";
import type { NamedExpiry } from "./named-expiry.ts";
import { isLackOfRoom, type LackOfRoom, type PendingWrite } from "./pending-writes.ts";
import {
  SpaceReserve,
  type OfferedWrite,
  type ReserveState,
  type Shortage,
} from "./space/space-reserve.ts";
import { must } from "../../base/assert.ts";
import type { Index, LogEntry, NodeId, Term } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { CommandResult } from "../../state/commands/command.ts";
import {
  commandBytes,
  commandHeaderBytes,
  machineIn,
  readCommandHeader,
} from "../../state/commands/command-header.ts";
import { hasBaseline } from "../../state/features/known-features.ts";
import type { Fetching, Prefetcher } from "../../state/port/prefetch.ts";
import { needsOfWrite } from "../../state/needs.ts";
import { machineOf } from "../../state/machines.ts";
import type { ReplicaParts } from "./replica-options.ts";

export interface WriteRouterOptions extends Pick<
  ReplicaParts,
  | "clock"
  | "groupSpace"
  | "incarnation"
  | "limits"
  | "logTime"
  | "network"
  | "quota"
  | "raft"
  | "self"
  | "writes"
> {
  readonly machine: ReserveState & Prefetcher;
  readonly namedExpiry: NamedExpiry;
  /** Requests another turn. */
  readonly schedule: () => void;
}

export interface AppliedEntries {
  readonly entries: readonly LogEntry[];
  /** One for each entry. Null if the entry is not a command. */
  readonly results: readonly (CommandResult | null)[];
  readonly nowMs: number;
}

interface FoundShortage {
  readonly reason: LackOfRoom;
  /** "full" rejects every command. */
  readonly shortage: Shortage | "full";
}

export class WriteRouter {
  readonly #options: WriteRouterOptions;
  readonly #seenForwards = new SeenForwards();
  /** The leader has rejected waiting writes. They are sent again after the next tick. */
  #isHeldBack = false;
  /** The term of the newest leader that this node knew. */
  #leaderTerm: Term | null = null;
  /** The term of the last applied entry. */
  #appliedTerm: Term | null = null;
  /** The reserve of each shortage that this node has found as the leader in `#reservesTerm`. */
  readonly #reserves = new Map<LackOfRoom, SpaceReserve>();
  #reservesTerm: Term | null = null;
  /** Forwarded commands that wait for their rows. */
  readonly #forwards: FetchQueue;
  /** The waiting writes of this node whose rows are fetched. */
  #fetched: WeakSet<PendingWrite> | "fetching" | null = null;

  constructor(options: WriteRouterOptions) {
    this.#options = options;
    this.#forwards = new FetchQueue(options.schedule);
  }

  tick(): void {
    this.#isHeldBack = false;
  }

  /** The leader has rejected forwarded commands. */
  rejectedBy(message: ForwardRefused): void {
    this.#options.writes.rejected(message);
    // An immediate retry would only add to the load of an overloaded leader.
    if (!isLackOfRoom(message.reason)) this.#isHeldBack = true;
  }

  /** Proposes the waiting commands if this node leads. Otherwise forwards them to the leader. */
  route(): void {
    this.#noteLeader();
    this.#forwards.runReady();
    if (!this.#options.writes.hasWaiting || this.#isHeldBack) return;
    const { leaderId, configurations } = this.#options.raft;
    // The other members reject a retired node, and do not tell it the result of its writes.
    if (configurations.newest.committed.retired.includes(this.#options.incarnation)) {
      this.#options.writes.rejectWaiting();
      return;
    }
    if (leaderId === null) return;
    if (leaderId === this.#options.self) this.#proposeWaiting();
    else if (this.#hasBaseline && this.#options.network.isConnected(leaderId))
      this.#forwardWaiting(leaderId);
  }

  get #hasBaseline(): boolean {
    return hasBaseline(this.#options.raft.configurations.newest.committed);
  }

  #noteLeader(): void {
    const { leaderId, term } = this.#options.raft;
    if (leaderId === null || term === this.#leaderTerm) return;
    if (this.#leaderTerm !== null) {
      this.#options.writes.repeatForwarded((command, machineNumber) =>
        machineOf(machineNumber).isRepeatable(command),
      );
    }
    this.#leaderTerm = term;
  }

  #proposeWaiting(): void {
    const { role } = this.#options.raft;
    if (role.kind !== "leader" || role.transfer !== null) return;
    const timeMs = this.#options.logTime.nowMs(role.logTimeMs);
    const shortages = this.#shortages();
    // A full disk can keep the baseline from its commit, so a shortage still rejects writes.
    if (shortages.length === 0 && !this.#hasBaseline) return;
    let count = Infinity;
    if (shortages.length > 0) {
      const pending = this.#options.writes;
      count = this.#admit(this.#fetchedWrites(), shortages, (rejected, reason) => {
        for (const write of rejected) pending.rejectForRoom(write, reason);
      }).length;
    }
    const { writes, frames } = this.#options.writes.takeWaiting(count);
    if (frames.length === 0) return;
    const proposed = this.#propose(frames, timeMs);
    if (proposed.ok) {
      this.#options.writes.proposed(writes, proposed.firstIndex, proposed.term);
      return;
    }
    for (const write of writes) this.#options.writes.returned(write);
    this.#isHeldBack = true;
  }

  /** The first waiting writes, as far as their rows are fetched. A later turn gets the others. */
  #fetchedWrites(): readonly PendingWrite[] {
    const { writes, schedule } = this.#options;
    const fetched = this.#fetched;
    if (fetched === "fetching") return [];
    const { waiting } = writes;
    if (fetched !== null) {
      this.#fetched = null;
      schedule();
      return waiting.slice(0, waiting.findLastIndex((write) => fetched.has(write)) + 1);
    }
    const fetching = this.#prefetch(waiting);
    if (fetching === null) return waiting;
    this.#fetched = "fetching";
    fetching(() => {
      this.#fetched = new WeakSet(waiting);
      schedule();
    });
    return [];
  }

  #prefetch(writes: readonly OfferedWrite[]): Fetching | null {
    const { machine } = this.#options;
    const { appliedTimeMs } = machine.applied;
    return machine.prefetch(writes.flatMap((write) => needsOfWrite(write, appliedTimeMs, machine)));
  }

  #propose(frames: readonly Uint8Array[], timeMs: number): ReturnType<Raft["propose"]> {
    const { groupSpace, namedExpiry, raft } = this.#options;
    if (groupSpace.awaitsSuccessor) return { ok: false, error: "transferring" };
    // A follower that knows the baseline to be committed may be ahead of a new leader.
    const entries = this.#hasBaseline ? namedExpiry.entriesFor(frames) : null;
    if (entries === null) return { ok: false, error: "overloaded" };
    const proposed = raft.propose(entries.map((data) => ({ data, timeMs })));
    for (const reserve of this.#reserves.values()) reserve.proposed(raft.log.lastIndex);
    if (!proposed.ok || entries.length === frames.length) return proposed;
    return {
      ...proposed,
      firstIndex: (proposed.firstIndex + entries.length - frames.length) as Index,
    };
  }

  /** Empty if there is room for every command. Also empty unless this node leads, because its data may be out of date. */
  #shortages(): readonly FoundShortage[] {
    const { groupSpace, quota, raft } = this.#options;
    if (raft.role.kind !== "leader") return [];
    if (raft.term !== this.#reservesTerm) this.#reserves.clear();
    this.#reservesTerm = raft.term;
    const found: FoundShortage[] = [];
    const note = (reason: LackOfRoom, shortage: Shortage | "full" | null): void => {
      if (shortage === null) this.#reserves.delete(reason);
      else found.push({ reason, shortage });
    };
    note("noSpace", groupSpace.shortage);
    quota.weigh();
    note("overQuota", quota.shortage);
    return found;
  }

  /** Returns the writes that every shortage admits, and passes the others to `reject`. */
  #admit<Write extends OfferedWrite>(
    offered: readonly Write[],
    shortages: readonly FoundShortage[],
    reject: (writes: readonly Write[], reason: LackOfRoom) => void,
  ): readonly Write[] {
    const { machine, raft } = this.#options;
    const { lastIndex } = raft.log;
    let writes = offered;
    for (const { reason, shortage } of shortages) {
      const reserve = this.#reserves.get(reason) ?? new SpaceReserve(machine, lastIndex);
      this.#reserves.set(reason, reserve);
      const accepted = shortage === "full" ? [] : reserve.admit(writes, shortage, lastIndex);
      const rejected = writes.filter((_, at) => accepted[at] !== true);
      if (rejected.length > 0) reject(rejected, reason);
      writes = writes.filter((_, at) => accepted[at] === true);
    }
    return writes;
  }

  #forwardWaiting(leaderId: NodeId): void {
    const { writes, frames } = this.#options.writes.takeWaiting();
    for (let start = 0; start < frames.length;) {
      let end = start;
      let bytes = 0;
      while (
        end < frames.length &&
        (end === start || bytes < this.#options.limits.appendBytesMax)
      ) {
        bytes += must(frames[end], "the frame exists").byteLength;
        end++;
      }
      this.#forward(leaderId, writes.slice(start, end), frames.slice(start, end));
      start = end;
    }
    this.#options.network.flush();
  }

  #forward(leaderId: NodeId, writes: readonly PendingWrite[], commands: Uint8Array[]): void {
    this.#options.writes.forwarded(writes, this.#options.clock.monotonicMs());
    if (this.#options.network.send(leaderId, { type: "forward", commands })) return;
    for (const write of writes) this.#options.writes.returned(write);
  }

  /**
   * Answers the clients of this node whose commands are in these applied entries. Returns whether this node
   * leads and clients of other nodes wait: those nodes have to hear soon that the entries are committed.
   */
  answer({ entries, results, nowMs }: AppliedEntries): boolean {
    const { self, raft, writes } = this.#options;
    let othersWait = false;
    for (let i = 0; i < entries.length; i++) {
      const { index, term, kind, data } = must(entries[i], "the entry exists");
      const header = kind === "command" ? readCommandHeader(data) : null;
      writes.applied({ index, header, nowMs }, results[i] ?? null);
      if (term !== this.#appliedTerm) writes.termBegan({ index, term });
      this.#appliedTerm = term;
      if (!header || header.origin === self) continue;
      raft.announceCommit(header.origin);
      othersWait = true;
    }
    return othersWait && raft.role.kind === "leader";
  }

  /** Proposes commands that another node has forwarded, and tells it which ones are rejected. */
  take(from: NodeId, commands: readonly Uint8Array[]): void {
    const heard = commands.filter((command) => this.#seenForwards.isFresh(from, command));
    // This version cannot apply such a command, so it must not enter the log. Another leader may know it.
    const newer = heard.filter((frame) =>
      machineOf(machineIn(frame)).isNewer(frame, commandHeaderBytes),
    );
    if (newer.length > 0) this.reject(from, "notLeader", newer);
    const all = newer.length === 0 ? heard : heard.filter((frame) => !newer.includes(frame));
    const fetching = this.#shortages().length === 0 ? null : this.#prefetch(all.map(offeredIn));
    this.#forwards.add(fetching, () => this.#proposeForwarded(from, all));
  }

  #proposeForwarded(from: NodeId, frames: readonly Uint8Array[]): void {
    const fresh = this.#withRoom(from, frames);
    if (fresh.length === 0) return;
    const { role } = this.#options.raft;
    const timeMs = role.kind === "leader" ? this.#options.logTime.nowMs(role.logTimeMs) : 0;
    const proposed = this.#propose(fresh, timeMs);
    if (proposed.ok) return;
    this.reject(from, proposed.error === "overloaded" ? "overloaded" : "notLeader", fresh);
  }

  /** Returns the forwarded commands for which there is room, and rejects the others. */
  #withRoom(from: NodeId, frames: readonly Uint8Array[]): readonly Uint8Array[] {
    const shortages = this.#shortages();
    if (shortages.length === 0) return frames;
    const offered = frames.map(offeredIn);
    const framesOf = (writes: readonly { frame: Uint8Array }[]) => writes.map(({ frame }) => frame);
    return framesOf(
      this.#admit(offered, shortages, (writes, why) => this.reject(from, why, framesOf(writes))),
    );
  }

  /** Tells `to` that this node does not take the forwarded commands, so none of them is applied. */
  reject(to: NodeId, reason: ForwardRefused["reason"], frames: readonly Uint8Array[]): void {
    const byRun = new Map<number, number[]>();
    for (const frame of frames) {
      const header = readCommandHeader(frame);
      if (header === null) continue;
      const sequences = byRun.get(header.runId);
      if (sequences) sequences.push(header.sequence);
      else byRun.set(header.runId, [header.sequence]);
    }
    for (const [runId, sequences] of byRun) {
      this.#options.network.send(to, { type: "forwardRefused", reason, runId, sequences });
    }
    this.#options.network.flush();
  }
}

const offeredIn = (frame: Uint8Array): OfferedWrite & { readonly frame: Uint8Array } => ({
  frame,
  command: commandBytes(frame),
  machineNumber: machineIn(frame),
});

/** The newest command that a node has forwarded, by its own numbering. */
interface NewestForward {
  runId: number;
  sequence: number;
}

/** Drops a forwarded command that arrives twice, because a second entry would be a second write. */
class SeenForwards {
  readonly #newest = new Map<NodeId, NewestForward>();

  /** Whether `command` was framed by `from` itself and arrives for the first time. Remembers it. */
  isFresh(from: NodeId, command: Uint8Array): boolean {
    const header = readCommandHeader(command);
    if (header?.origin !== from) return false;
    const { runId, sequence } = header;
    const newest = this.#newest.get(from);
    if (newest?.runId === runId) {
      if (sequence <= newest.sequence) return false;
      newest.sequence = sequence;
    } else {
      this.#newest.set(from, { runId, sequence });
    }
    return true;
  }
}
