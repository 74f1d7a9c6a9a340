/**
 * The *read lease* of a leader (thesis §6.4.1). While it holds, no other node can be elected, so the leader answers
 * reads with `level=lease` from its own state, without a message. It has nothing to do with the leases of keys.
 *
 *   1. A read asks for the lease. If it does not hold, the read is answered like a linearizable one.
 *   2. The leader notes the time, and sends `leaseRequest` to the other voters. That is a *round*.
 *   3. A voter answers `leaseGrant`, and promises to elect no leader for a time (`lease-promise.ts`).
 *   4. When a majority has granted the round, the lease holds for `readLeaseMs` from the time of step 2.
 *
 *     leader   |-- request sent ------------- lease --|
 *     voter         |-- request received ------------ promise --------|
 *
 * Every promise begins after the lease and lasts a quarter longer, so the lease ends first even if the clocks run at
 * different rates. Every election needs the vote of a node that has promised, or that of the leader. The leader steps
 * down before it votes, which ends the lease.
 *
 * The leader begins rounds only while such reads arrive. So other clusters have no further messages, and no promise
 * delays the election after a leader has failed. Neither the lease nor the promise depends on an election timeout,
 * because those count ticks, and are shortened after a broken connection.
 *
 * By default, a round begins every 50 ms, until ten seconds after the last such read. A promise of 250 ms is as short as the
 * shortest election timeout, which keeps a failover fast.
 */

import type { Limits } from "../../limits.ts";
import type { LeaseGrant } from "../../protocol/peer-message.ts";
import type { Clock, Network } from "../../ports.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { NodeId, Term } from "../../raft/entry.ts";
import { hasCommittedInTerm } from "../../raft/leader.ts";
import { majority } from "../../raft/quorum.ts";
import type { Raft } from "../../raft/raft.ts";
import { elapsedSince, readClocks, type ClockReading } from "./clock-reading.ts";

export interface ReadLeaseOptions {
  readonly raft: Raft;
  readonly clock: Pick<Clock, "monotonicMs" | "wallMs">;
  readonly network: Pick<Network, "send" | "flush">;
  readonly limits: Pick<Limits, "readLeaseMs">;
}

/** The leader renews the lease for this long after the last read that asked for it. */
const wantedForMs = 10_000;
/** Rounds in the time of one lease. One of them may be lost without a gap. */
const roundsPerLease = 4;

interface Round {
  readonly number: number;
  readonly sent: ClockReading;
  readonly term: Term;
  /** The members at the start of the round. After two changes, a majority may have none of its voters. */
  readonly configuration: Configuration;
  /** The voters that have granted the round, including the leader. */
  readonly grants: Set<NodeId>;
}

export class ReadLease {
  readonly #options: ReadLeaseOptions;
  /** Rounds that wait for a majority, oldest first. */
  #open: Round[] = [];
  /** The newest round that a majority has granted. */
  #granted: Round | null = null;
  #lastNumber = 0;
  #lastSentMs = -Infinity;
  /** Time of the last read that asked this node, as the leader, for the lease. Null if there was none. */
  #wantedMs: number | null = null;

  constructor(options: ReadLeaseOptions) {
    this.#options = options;
  }

  /**
   * Whether the applied state has every acknowledged write, because the lease holds. The clock is read now, because the
   * process may have been paused since the last tick. The call keeps the lease renewed.
   */
  allowsRead(): boolean {
    const { raft, clock } = this.#options;
    if (!this.#mayHold) return false;
    this.#wantedMs = clock.monotonicMs();
    if (this.#granted === null || !this.#isValid(this.#granted)) return false;
    // A follower may have answered a write that is committed, and not yet applied here.
    return raft.log.appliedIndex >= raft.log.commitIndex;
  }

  /** Whether the lease is being renewed. Then `renew` must be called in every tick. */
  get isWanted(): boolean {
    if (this.#wantedMs === null) return false;
    return this.#options.clock.monotonicMs() - this.#wantedMs < wantedForMs && this.#mayHold;
  }

  /** Begins a round if one is due. */
  renew(): void {
    if (!this.isWanted) return;
    const { raft, clock, network, limits } = this.#options;
    if (clock.monotonicMs() - this.#lastSentMs < limits.readLeaseMs / roundsPerLease) return;
    const { self, term, configuration } = raft;
    const sent = readClocks(clock);
    this.#lastSentMs = sent.ms;
    const number = ++this.#lastNumber;
    const round: Round = { number, sent, term, configuration, grants: new Set() };
    this.#open = [...this.#open.filter((older) => this.#isValid(older)), round];
    for (const id of raft.voters) {
      if (id !== self) network.send(id, { type: "leaseRequest", term, round: number });
    }
    network.flush();
    this.#count(round, self);
  }

  /** Takes the answer of a member. */
  granted(from: NodeId, { term, round: number }: LeaseGrant): void {
    // Numbers begin again after a restart, but a node leads no term twice.
    const round = this.#open.find((open) => open.number === number && open.term === term);
    if (round !== undefined) this.#count(round, from);
  }

  #count(round: Round, voter: NodeId): void {
    round.grants.add(voter);
    const { voters } = this.#options.raft;
    if (voters.filter((id) => round.grants.has(id)).length < majority(voters.length)) return;
    this.#granted = round;
    this.#open = this.#open.filter(({ number }) => number > round.number);
  }

  #isValid({ sent, term, configuration }: Round): boolean {
    const { raft, clock, limits } = this.#options;
    if (term !== raft.term || configuration !== raft.configuration) return false;
    return elapsedSince(sent, clock) < limits.readLeaseMs;
  }

  get #mayHold(): boolean {
    const { raft } = this.#options;
    const { role } = raft;
    if (role.kind !== "leader" || !hasCommittedInTerm(raft)) return false;
    // No promise delays the election of a transfer. Its message may arrive even after the transfer was aborted.
    if (role.hasSentTimeoutNow) return false;
    const { current, committed } = raft.configurations.newest;
    return current === committed;
  }
}
