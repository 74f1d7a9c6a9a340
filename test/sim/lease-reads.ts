/**
 * Reads with `level=lease`, in seeds that have a read lease. The gets of the clients use it, so their history shows a
 * stale answer. But a stale leader is rarely asked at the right moment. So every leader is also asked very often, and
 * must have each committed entry whenever its lease allows a read.
 */

import type { Life, SimProcess } from "../../lab/process/process.ts";
import { claim } from "../../lab/world/trace.ts";
import type { Random } from "../raft/random.ts";
import { quietLeftMs } from "./quiet.ts";
import type { SimWorld } from "./world.ts";

/** Share of the clients' gets that ask for the lease. */
const leaseShare = 0.7;
/** Mean number of times that a leader is asked in the time of one lease. */
const probesPerLease = 8;

export class LeaseReads {
  readonly #world: SimWorld;
  readonly #random: Random;
  #isOver = false;

  constructor(world: SimWorld) {
    this.#world = world;
    this.#random = world.random.stream("lease reads");
  }

  start(): void {
    if (this.#isUsed) this.#probeLater();
  }

  stop(): void {
    this.#isOver = true;
  }

  /** Whether a client's get asks for the lease, and the node may answer it at once. */
  answersGet({ replica }: Life): boolean {
    if (!this.#isUsed || this.#random.float() >= leaseShare) return false;
    const isLeased = replica.mayReadByLease();
    this.#world.coverage.add(`a lease read: ${isLeased ? "without a message" : "linearizable"}`);
    return isLeased;
  }

  get #isUsed(): boolean {
    return this.#world.options.limits.readLeaseMs > 0;
  }

  #probeLater(): void {
    const { time, options, processes } = this.#world;
    const meanMs = options.limits.readLeaseMs / probesPerLease;
    const atMs = time.nowMs + 2 * meanMs * this.#random.float();
    time.at(atMs + quietLeftMs(options, atMs), () => {
      if (this.#isOver) return;
      for (const process of processes) this.#probe(process);
      this.#probeLater();
    });
  }

  #probe(process: SimProcess): void {
    const { life, id } = process;
    if (life?.replica.leadership.role !== "leader") return;
    process.enter(life, () => {
      if (!life.replica.mayReadByLease()) return;
      const { appliedIndex } = life.replica;
      const { lastCommitted } = this.#world.checks;
      claim(
        appliedIndex >= lastCommitted,
        () => `node ${id} reads by its lease at ${appliedIndex}, and ${lastCommitted} is committed`,
      );
    });
  }
}
