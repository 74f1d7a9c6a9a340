/**
 * `npm run sim -- standby --seeds A-B`: a source of three nodes under load, and a standby, while a seed decides what
 * fails on both sides. Whenever two machines have applied the same entry, their states are equal. In the end
 * everything is repaired, and the standby must have all entries.
 */

import { SeededRandom, type RandomStreams } from "../../../../lab/world/random.ts";
import { Coverage, Trace } from "../../../../lab/world/trace.ts";
import type { NodeId } from "../../../../server/raft/entry.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";
import { runChosenSeeds } from "../../../sim/seed-flags.ts";
import { asError, SimulatedStandby } from "./simulated-standby.ts";

const durationMs = 10_000;
/** A copy is rare if the log is long, so the lengths vary. */
const logEntries = [30, 100, 10_000];

export const standbyFaults = [
  "killNode",
  "killLeader",
  "restartNodes",
  "killStandby",
  "restartStandby",
  "cutLine",
  "silentLine",
  "openLine",
  "fillStandby",
  "fillNode",
  "freeDisks",
  "suspend",
  "resume",
  "limitRate",
] as const;

export interface StandbyRun {
  readonly seed: number;
  readonly simulatedMs: number;
  readonly coverage: Coverage;
  readonly trace: Trace;
  readonly failure: Error | null;
  readonly told: readonly string[];
}

export function simulateStandby(seed: number): StandbyRun {
  const run = new StandbySimulation(seed);
  let failure: Error | null = null;
  try {
    run.run();
  } catch (error) {
    failure = error instanceof Error ? error : new Error(String(error));
  }
  const { far, coverage, trace, simulatedMs } = run;
  return { seed, simulatedMs, coverage, trace, failure, told: far.told };
}

export function describeStandbyRun(
  { seed, failure, told }: StandbyRun,
  eventCount: number,
): string {
  const verdict = failure === null ? "holds" : `fails: ${failure.stack}`;
  return [`seed ${seed} ${verdict}`, ...told.slice(-eventCount)].join("\n  ");
}

class StandbySimulation {
  readonly far: SimulatedStandby;
  readonly coverage = new Coverage();
  readonly trace = new Trace();
  readonly #random: RandomStreams;
  readonly #nodes: SimulatedNodes;
  #written = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    const logEntriesMax = this.#random.stream("options").pick(logEntries);
    const limits = {
      ...{ logEntriesMax, logBytesMax: 16 << 10, diskFreeBytesMin: 0 },
      ...{ snapshotChunkBytes: 1_000, snapshotWindowBytes: 3_000, snapshotTickSteps: 2 },
    };
    this.#nodes = new SimulatedNodes({ count: 3, seed: seed + 1, limits });
    this.#nodes.awaitLeader();
    this.far = new SimulatedStandby(this.#nodes, limits);
  }

  get simulatedMs(): number {
    return this.#nodes.time.nowMs;
  }

  run(): void {
    const { time } = this.#nodes;
    const endMs = time.nowMs + durationMs;
    while (time.nowMs < endMs) {
      this.#write();
      time.run(1 + this.#random.stream("pauses").below(60));
      this.trace.note(time.nowMs, "the standby has applied", 0, this.far.appliedIndex);
      this.#assertAlive();
      if (this.#random.stream("faults").float() < 0.03) this.#fail();
    }
    this.#repair();
    this.far.awaitEqual();
    if (this.far.appliedIndex > 100) this.coverage.add("more than 100 entries");
    this.#noteCopies();
  }

  #write(): void {
    const random = this.#random.stream("clients");
    const running = this.#nodes.running;
    const id = running[random.below(running.length)];
    if (id === undefined) return;
    const size = random.float() < 0.05 ? 3_000 : 40;
    for (let count = 1 + random.below(4); count > 0; count--) {
      this.#written++;
      const key = `k${random.below(50)}`;
      this.#nodes.put(id, key, `${this.#written} ${"x".repeat(size)}`);
    }
  }

  #fail(): void {
    const random = this.#random.stream("faults");
    const faults: Readonly<Record<(typeof standbyFaults)[number], () => void>> = {
      killNode: () => this.#crash(random.pick(this.#nodes.ids)),
      killLeader: () => this.#crash(this.#nodes.leader ?? random.pick(this.#nodes.ids)),
      restartNodes: () => this.#startAll(),
      killStandby: () => this.#crashStandby(),
      restartStandby: () => this.#startStandby(),
      cutLine: () => void (this.far.source.line = "cut"),
      silentLine: () => void (this.far.source.line = "silent"),
      openLine: () => void (this.far.source.line = "open"),
      fillStandby: () => fill(this.far.host.disk),
      fillNode: () => fill(this.#nodes.host(random.pick(this.#nodes.ids)).disk),
      freeDisks: () => this.#freeDisks(),
      suspend: () => this.far.isRunning && this.far.standby.rest("suspended"),
      resume: () => this.far.isRunning && this.far.standby.resume(),
      limitRate: () => void (this.far.source.rateBytes = random.float() < 0.5 ? null : 64 << 10),
    };
    const name = random.pick(standbyFaults);
    faults[name]();
    this.coverage.add(`fault: ${name}`);
  }

  #repair(): void {
    this.far.source.line = "open";
    this.far.source.rateBytes = null;
    this.#freeDisks();
    this.#startAll();
    this.#startStandby();
    // Resuming connects again, which would hide that something else waits for ever.
    if (this.far.standby.status.state === "suspended") this.far.standby.resume();
    this.#nodes.awaitLeader(60_000);
    this.#write();
  }

  /** A majority stays up, so that there is load. */
  #crash(id: NodeId): void {
    if (this.#nodes.running.length < 3 || !this.#nodes.running.includes(id)) return;
    this.far.source.ended(id);
    this.#nodes.crash(id);
  }

  #startAll(): void {
    for (const id of this.#nodes.ids) {
      if (this.#nodes.running.includes(id)) continue;
      this.#nodes.host(id).disk.capacityBytes = Infinity;
      this.#nodes.start(id);
      this.far.source.started(id);
    }
  }

  #crashStandby(): void {
    if (!this.far.isRunning) return;
    this.#noteCopies();
    this.far.crash();
  }

  #startStandby(): void {
    if (this.far.isRunning) return;
    this.far.host.disk.capacityBytes = Infinity;
    this.far.start();
  }

  #noteCopies(): void {
    if (this.far.standby.status.copies > 0) this.coverage.add("a standby needs a copy");
  }

  #freeDisks(): void {
    this.far.host.disk.capacityBytes = Infinity;
    for (const id of this.#nodes.ids) this.#nodes.host(id).disk.capacityBytes = Infinity;
  }

  #assertAlive(): void {
    this.far.assertAlive();
    for (const id of this.#nodes.ids) {
      const { died } = this.#nodes.host(id);
      if (died !== null) throw asError(died);
    }
    this.far.assertEqual();
  }
}

const fill = (disk: { capacityBytes: number; readonly usedBytes: number }): void => {
  disk.capacityBytes = disk.usedBytes + 200;
};

if (import.meta.main) {
  await runChosenSeeds("standby", { simulate: simulateStandby, describe: describeStandbyRun });
}
