/**
 * Faults for seeds with a read lease. A lease matters only while the other nodes elect a leader and the old one does not
 * know it, which random faults rarely bring about. So each fault here isolates the leader, together with one more event.
 */

import type { SimProcess } from "../../lab/process/process.ts";
import type { Random } from "../raft/random.ts";
import type { FaultOptions } from "./faults.ts";

/** The rates of clocks that the manual allows for `level=lease`. */
export const leaseClockRates = { slowest: 0.9, fastest: 1.1 } as const;

export const leaseFaults = [
  "drift",
  "pause",
  "suspension",
  "restart",
  "transfer",
  "late transfer",
  "broken connection",
  "late grants",
] as const;

type LeaseFault = (typeof leaseFaults)[number];

export interface LeaseFaultOptions extends FaultOptions {
  readonly leader: () => SimProcess | undefined;
  /** Calls `run` after `ms`, unless the faults have ended. */
  readonly later: (ms: number, run: () => void) => void;
}

export class LeaseFaults {
  readonly #world: LeaseFaultOptions;
  readonly #random: Random;
  readonly #timeoutMs: number;
  readonly #leaseMs: number;

  constructor(world: LeaseFaultOptions) {
    this.#world = world;
    this.#random = world.random.stream("lease faults");
    this.#timeoutMs = world.options.limits.electionTimeoutMs;
    this.#leaseMs = world.options.limits.readLeaseMs;
  }

  /** Strikes again and again. The cluster has time to elect a leader between two faults. */
  start(): void {
    const { later, leader, trace, time, coverage } = this.#world;
    later(this.#timeoutMs * (4 + 2 * this.#random.float()), () => {
      const fault = this.#random.pick(leaseFaults.filter((each) => this.#isAllowed(each)));
      const target = leader();
      if (target !== undefined) {
        trace.note(time.nowMs, `fault of a lease: ${fault}`, target.id);
        coverage.add(`fault of a lease: ${fault}`);
        this.#strike(fault, target);
      }
      this.start();
    });
  }

  #isAllowed(fault: LeaseFault): boolean {
    const { faults } = this.#world.options;
    // Only the wall clock shows a suspension, so it must not be set back meanwhile.
    if (fault === "suspension" && faults.has("wallClockJumps")) return false;
    // Without `clockDrift`, other checks compare the times of different nodes.
    return (fault !== "drift" && fault !== "suspension") || faults.has("clockDrift");
  }

  #strike(fault: LeaseFault, leader: SimProcess): void {
    const { processes, network, time, later } = this.#world;
    const others = processes.filter((process) => process !== leader);
    const awayMs = 3 * this.#timeoutMs;
    switch (fault) {
      case "drift":
        leader.clock.rate = leaseClockRates.slowest;
        for (const other of others) other.clock.rate = leaseClockRates.fastest;
        return this.#disconnect(leader, others);
      case "pause":
        leader.pause(awayMs);
        return this.#cut(leader, others);
      case "suspension":
        leader.clock.suspend(awayMs);
        leader.pause(awayMs);
        return this.#cut(leader, others);
      case "restart":
        this.#cut(leader, others);
        for (const other of others.filter(({ life }) => life !== null)) {
          other.kill(false);
          other.start();
        }
        return;
      case "transfer":
        return this.#transfer(leader, others, 0);
      case "late transfer":
        // The leader aborts the transfer after one election timeout.
        return this.#transfer(leader, others, 1.5 * this.#timeoutMs);
      case "broken connection": {
        // A node that was disconnected first has made no promise.
        const first = this.#random.pick(processes);
        if (first !== leader) this.#disconnect(leader, [first]);
        return later(2 * this.#leaseMs * this.#random.float(), () =>
          this.#disconnect(leader, others),
        );
      }
      case "late grants": {
        const links = others.map((other) => network.link(other.id, leader.id));
        for (const link of links) link.lag = { sinceMs: time.nowMs, factor: 1 };
        return later(this.#leaseMs * this.#random.float(), () => {
          for (const link of links) link.lag = null;
          this.#disconnect(leader, others);
        });
      }
    }
  }

  /** The successor is told to campaign after `delayMs`. From then on, the leader hears nothing. */
  #transfer(leader: SimProcess, others: readonly SimProcess[], delayMs: number): void {
    const { network, later, options } = this.#world;
    const { life } = leader;
    if (life === null) return;
    network.timeoutNowDelayMs = delayMs;
    leader.enter(life, () => life.replica.transferLeadership());
    later(delayMs + options.latencyMs, () => {
      network.timeoutNowDelayMs = 0;
      this.#cut(leader, others);
    });
  }

  /** The other nodes notice that the connection broke, and use their short election timeout. */
  #disconnect(leader: SimProcess, others: readonly SimProcess[]): void {
    for (const other of others) this.#world.disconnected(leader, other);
    this.#cut(leader, others);
  }

  #cut(leader: SimProcess, others: readonly SimProcess[]): void {
    const { network, later } = this.#world;
    const links = others.flatMap(({ id }) => [
      network.link(leader.id, id),
      network.link(id, leader.id),
    ]);
    for (const link of links) link.isCut = true;
    later(3 * this.#timeoutMs, () => {
      for (const link of links) link.isCut = false;
    });
  }
}
