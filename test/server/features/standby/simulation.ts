/**
 * `npm run sim -- standby --seeds A-B`: a source of three nodes under load, and a standby, while a seed decides what
 * fails on both sides. Whenever two machines have applied the same entry, their states are equal. In the end
 * everything is repaired, and the standby must have all entries.
 */

import { parseArgs } from "node:util";
import type { NodeId } from "../../../../server/raft/entry.ts";
import { SimulatedNodes } from "../../simulated-nodes.ts";
import { seeded } from "../../../storage/memory-disk.ts";
import { asError, SimulatedStandby } from "./simulated-standby.ts";

const durationMs = 10_000;
/** A copy is rare if the log is long, so the lengths vary. */
const logEntries = [30, 100, 10_000];

export interface StandbyRun {
  readonly seed: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly copies: number;
  readonly entries: number;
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
  const { far, faults, copies } = run;
  return { seed, faults, copies, entries: far.appliedIndex, failure, told: far.told.slice(-20) };
}

class StandbySimulation {
  readonly far: SimulatedStandby;
  readonly faults = new Map<string, number>();
  copies = 0;
  readonly #random: () => number;
  readonly #nodes: SimulatedNodes;
  #written = 0;

  constructor(seed: number) {
    this.#random = seeded(seed);
    const logEntriesMax = this.#choose(logEntries);
    const limits = {
      ...{ logEntriesMax, logBytesMax: 16 << 10, diskFreeBytesMin: 0 },
      ...{ snapshotChunkBytes: 1_000, snapshotWindowBytes: 3_000, snapshotTickSteps: 2 },
    };
    this.#nodes = new SimulatedNodes({ count: 3, seed: seed + 1, limits });
    this.#nodes.awaitLeader();
    this.far = new SimulatedStandby(this.#nodes, limits);
  }

  run(): void {
    const { time } = this.#nodes;
    const endMs = time.nowMs + durationMs;
    while (time.nowMs < endMs) {
      this.#write();
      time.run(1 + Math.floor(60 * this.#random()));
      this.#assertAlive();
      if (this.#random() < 0.03) this.#fail();
    }
    this.#repair();
    this.far.awaitEqual();
    this.#noteCopies();
  }

  #write(): void {
    const running = this.#nodes.running;
    const id = running[Math.floor(running.length * this.#random())];
    if (id === undefined) return;
    const size = this.#random() < 0.05 ? 3_000 : 40;
    for (let count = Math.ceil(4 * this.#random()); count > 0; count--) {
      this.#written++;
      const key = `k${Math.floor(50 * this.#random())}`;
      this.#nodes.put(id, key, `${this.#written} ${"x".repeat(size)}`);
    }
  }

  #fail(): void {
    const faults: Readonly<Record<string, () => void>> = {
      killNode: () => this.#crash(this.#choose(this.#nodes.ids)),
      killLeader: () => this.#crash(this.#nodes.leader ?? this.#choose(this.#nodes.ids)),
      restartNodes: () => this.#startAll(),
      killStandby: () => this.#crashStandby(),
      restartStandby: () => this.#startStandby(),
      cutLine: () => void (this.far.source.line = "cut"),
      silentLine: () => void (this.far.source.line = "silent"),
      openLine: () => void (this.far.source.line = "open"),
      fillStandby: () => fill(this.far.host.disk),
      fillNode: () => fill(this.#nodes.host(this.#choose(this.#nodes.ids)).disk),
      freeDisks: () => this.#freeDisks(),
      suspend: () => this.far.isRunning && this.far.standby.rest("suspended"),
      resume: () => this.far.isRunning && this.far.standby.resume(),
      limitRate: () => void (this.far.source.rateBytes = this.#choose([null, 64 << 10])),
    };
    const name = this.#choose(Object.keys(faults));
    faults[name]?.();
    this.faults.set(name, (this.faults.get(name) ?? 0) + 1);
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
    this.copies += this.far.standby.status.copies;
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

  #choose<T>(values: readonly T[]): T {
    return values[Math.floor(values.length * this.#random())] as T;
  }
}

const fill = (disk: { capacityBytes: number; readonly usedBytes: number }): void => {
  disk.capacityBytes = disk.usedBytes + 200;
};

if (import.meta.main) {
  const { values } = parseArgs({ options: { seeds: { type: "string", default: "1-100" } } });
  const [first = 1, last = first] = values.seeds.split("-").map(Number);
  const faults = new Map<string, number>();
  let [copies, entries, failures] = [0, 0, 0];
  for (let seed = first; seed <= last; seed++) {
    const run = simulateStandby(seed);
    for (const [name, count] of run.faults) faults.set(name, (faults.get(name) ?? 0) + count);
    copies += run.copies;
    entries += run.entries;
    if (seed % 500 === 0) console.log(`seed ${seed} is done, ${failures} failures so far`);
    if (run.failure === null) continue;
    failures++;
    console.log(`seed ${seed} fails: ${run.failure.stack}\n  ${run.told.join("\n  ")}`);
  }
  for (const [name, count] of faults) console.log(`${String(count).padStart(9)}  ${name}`);
  console.log(
    `${last - first + 1} seeds, ${entries} entries, ${copies} copies, ${failures} failures`,
  );
  process.exitCode = failures === 0 ? 0 : 1;
}
