/**
 * Brings commands into the log. A leader proposes the commands of its own clients and those that other nodes
 * forward to it. Any other node forwards the commands of its clients to the leader. The answer to a client
 * comes when its node applies the entry.
 */

import type { DiskMonitor } from "./disk-monitor.ts";
import type { Limits } from "../../limits.ts";
import type { LogTime } from "./log-time.ts";
import type { ForwardRefused } from "../../peer-message.ts";
import {
  isLackOfRoom,
  type CommandTest,
  type LackOfRoom,
  type PendingWrite,
  type PendingWrites,
} from "./pending-writes.ts";
import type { Quota } from "./quota.ts";
import type { Clock, Network } from "../../ports.ts";
import { must } from "../../raft/assert.ts";
import type { LogEntry, NodeId, Term } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { CommandResult } from "../../state/commands/command.ts";
import {
  commandBytes,
  commandHeaderBytes,
  machineIn,
  readCommandHeader,
} from "../../state/commands/command-header.ts";
import { machines } from "../../state/machines.ts";

export interface WriteRouterOptions {
  readonly self: NodeId;
  /** Names this life of the node's data directory. */
  readonly incarnation: string;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly network: Network;
  readonly raft: Raft;
  readonly writes: PendingWrites;
  readonly disk: DiskMonitor;
  readonly quota: Quota;
  readonly logTime: LogTime;
}

export interface AppliedEntries {
  readonly entries: readonly LogEntry[];
  /** One for each entry. Null if the entry is not a command. */
  readonly results: readonly (CommandResult | null)[];
  readonly nowMs: number;
}

export class WriteRouter {
  readonly #options: WriteRouterOptions;
  readonly #seenForwards = new SeenForwards();
  /** The leader has rejected waiting writes. They are sent again after the next tick. */
  #isHeldBack = false;
  /** The term of the newest leader that this node knew. */
  #leaderTerm: Term | null = null;

  constructor(options: WriteRouterOptions) {
    this.#options = options;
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
    if (!this.#options.writes.hasWaiting || this.#isHeldBack) return;
    const { leaderId, configurations } = this.#options.raft;
    // The other members reject a retired node, and do not tell it the result of its writes.
    if (configurations.newest.committed.retired.includes(this.#options.incarnation)) {
      this.#options.writes.rejectWaiting();
      return;
    }
    if (leaderId === null) return;
    if (leaderId === this.#options.self) this.#proposeWaiting();
    else if (this.#options.network.isConnected(leaderId)) this.#forwardWaiting(leaderId);
  }

  #noteLeader(): void {
    const { leaderId, term } = this.#options.raft;
    if (leaderId === null || term === this.#leaderTerm) return;
    if (this.#leaderTerm !== null) {
      this.#options.writes.repeatForwarded((command, machine) =>
        machines[machine].isRepeatable(command),
      );
    }
    this.#leaderTerm = term;
  }

  #proposeWaiting(): void {
    const { role } = this.#options.raft;
    if (role.kind !== "leader" || role.transfer !== null) return;
    const timeMs = this.#options.logTime.nowMs(role.logTimeMs);
    const rule = this.#rejectionRule();
    if (rule) this.#options.writes.rejectWhere(rule.isRejected, rule.reason);
    const { writes, frames } = this.#options.writes.takeWaiting();
    if (frames.length === 0) return;
    const proposed = this.#options.raft.propose(frames.map((data) => ({ data, timeMs })));
    if (proposed.ok) {
      this.#options.writes.proposed(writes, proposed.firstIndex, proposed.term);
      return;
    }
    for (const write of writes) this.#options.writes.returned(write);
    this.#isHeldBack = true;
  }

  /** Null if there is room for every command. A disk with little space rejects all that the quota does. */
  #rejectionRule(): { readonly isRejected: CommandTest; readonly reason: LackOfRoom } | null {
    const { disk, quota, raft, clock } = this.#options;
    const isRejected = disk.rejectionRule(raft.voters, clock.monotonicMs());
    if (isRejected) return { isRejected, reason: "noSpace" };
    // The data of another node than the leader may be out of date.
    if (raft.role.kind !== "leader" || !quota.isExceeded) return null;
    return {
      isRejected: (command, machine) => machines[machine].takesRoom(command),
      reason: "overQuota",
    };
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
      const { index, kind, data } = must(entries[i], "the entry exists");
      const header = kind === "command" ? readCommandHeader(data) : null;
      writes.applied({ index, header, nowMs }, results[i] ?? null);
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
      machines[machineIn(frame)].isNewer(frame, commandHeaderBytes),
    );
    if (newer.length > 0) this.reject(from, "notLeader", newer);
    const all = newer.length === 0 ? heard : heard.filter((frame) => !newer.includes(frame));
    const rule = this.#rejectionRule();
    const hasNoRoom = (frame: Uint8Array): boolean =>
      rule?.isRejected(commandBytes(frame), machineIn(frame)) ?? false;
    const fresh = rule ? all.filter((frame) => !hasNoRoom(frame)) : all;
    if (rule && fresh.length < all.length) this.reject(from, rule.reason, all.filter(hasNoRoom));
    if (fresh.length === 0) return;
    const { role } = this.#options.raft;
    const timeMs = role.kind === "leader" ? this.#options.logTime.nowMs(role.logTimeMs) : 0;
    const proposed = this.#options.raft.propose(fresh.map((data) => ({ data, timeMs })));
    if (proposed.ok) return;
    this.reject(from, proposed.error === "overloaded" ? "overloaded" : "notLeader", fresh);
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
