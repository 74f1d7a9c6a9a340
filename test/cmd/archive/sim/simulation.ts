/**
 * The simulation of the archive. Real archivers run on simulated clocks, disks, feeds and a simulated store, while a cluster
 * takes writes. A seed has a theme of faults (`faults.ts`). Then all faults end, and the archive has to catch up.
 *
 * Twice a second, the lag that the nodes would show is compared with the true lag. At the end, the newest state, and the first
 * and random times of each keyspace are restored, and compared with the states that the cluster had (`checks.ts`).
 *
 * Every second series of the themes has an encrypted archive. Its archivers sometimes start with a wrong key, and at the end
 * the store forges objects that the newest state needs.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Archive } from "../../../../cmd/archive/read/archive.ts";
import { nameOfSegment } from "../../../../cmd/archive/read/format.ts";
import { restorableTimes } from "../../../../cmd/archive/read/heads.ts";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { SimTime } from "../../../../lab/world/time.ts";
import { claim, Coverage, Trace } from "../../../../lab/world/trace.ts";
import { StartError } from "../../../../node/process/exit.ts";
import { must } from "../../../../server/base/assert.ts";
import { forgeries, forgeryNames } from "../forgeries.ts";
import { ArchiveChecks } from "./checks.ts";
import { SimCluster } from "./cluster.ts";
import { faults, themes, type Fault, type Stage, type Theme } from "./faults.ts";
import { newKey, SimKeys } from "./keys.ts";
import { ArchiverMachine, type World } from "./machine.ts";
import { refusalText, SimStore } from "./store.ts";

/** The faults begin and end at the first two times, and the writes end at the third one. */
const [troubledMs, healedMs, quietMs, endMs] = [8_000, 70_000, 100_000, 135_000];
/** The cluster keeps the entries of this time. */
const logTailMs = 20_000;
/** An archiver notices lost objects within this time. */
const noticeMs = 15_000;

/** The lines of the log that show a state which the seeds must reach. */
export const reachedLines = {
  "another history was found": /other entries than the archive/,
  "the cluster went back": /the cluster is back at revision/,
  "a spool was continued": /continuing from the spool/,
  "a spool was outdated": /has changed since the last archiver/,
  "a spool was full": /has no room for more changes/,
  "an archiver gave way": /has another archiver/,
  "clocks differed": /the clock of the archiver is/,
  "lost objects were noticed": /the store has lost/,
  "a store refused a wrong key": /\.kva is encrypted/,
  "a spool refused a wrong key": /belongs to an archive that is encrypted/,
};

class ArchiveSimulation {
  readonly coverage = new Coverage();
  readonly trace = new Trace();
  readonly theme: Theme;
  readonly #stage: Stage;
  readonly #checks: ArchiveChecks;
  #failure: { error: unknown } | null = null;
  #lostMs = -Infinity;

  constructor(seed: number, directory: string, keys: SimKeys) {
    const [random, time] = [new SeededRandom(seed), new SimTime()];
    const names = Object.keys(themes) as Theme[];
    this.theme = must(names.at((seed - 1) % names.length), "a seed has a theme");
    const isEncrypted = Math.floor((seed - 1) / names.length) % 2 === 1;
    const world: World = {
      keys: isEncrypted ? keys : null,
      // A location that has lost all objects takes any key.
      hasWrongKeys: isEncrypted && this.theme !== "lost files",
      time,
      cluster: new SimCluster(time, directory),
      store: new SimStore(random.stream("store")),
      keepMs: random.pick([40_000, Infinity]),
      baseEveryMs: random.pick([15_000, 3_600_000]),
      spoolBytes: this.theme === "small spool" ? 30_000 : 1e9,
      note: (text) => this.#note(text),
      fail: (error) => void (this.#failure ??= { error }),
    };
    const machineOf = (name: string) => new ArchiverMachine(name, world, random.stream(name));
    this.#stage = {
      ...world,
      random: random.stream("faults"),
      first: machineOf("first"),
      second: Object.assign(machineOf("second"), { isSupervised: false }),
      lost: () => (this.#lostMs = time.nowMs),
    };
    this.#checks = new ArchiveChecks(world);
    this.#write(random.stream("writes"));
  }

  #note(text: string): void {
    this.trace.note(this.#stage.time.nowMs, text.replace(/[0-9a-f]{16}/, ""), 0);
    for (const [name, line] of Object.entries(reachedLines))
      if (line.test(text)) this.coverage.add(name);
  }

  #write(random: SeededRandom): void {
    const { cluster, time } = this.#stage;
    if (time.nowMs >= quietMs) return;
    if (cluster.isUp) {
      if (cluster.groups.length === 1 && random.below(60) === 0) cluster.addGroup();
      random.pick(cluster.groups).put(`key-${random.below(20)}`, `${time.nowMs}`);
      for (const group of cluster.groups) group.compact(cluster.logMs - logTailMs);
    }
    time.after(1 + random.below(random.below(40) === 0 ? 3_000 : 300), () => this.#write(random));
  }

  async run(): Promise<void> {
    const { first, random, store, time } = this.#stage;
    const { theme } = this;
    if (theme === "wrong rights") store.refuses = "writes";
    if (theme === "slow store") store.writeMs = 2_000;
    if (theme === "wrong clock") faults["clock jump"](this.#stage);
    first.start();
    await this.#runUntil(troubledMs);
    if (theme === "outage") store.refuses = random.pick(["writes", "everything"] as const);
    const chosen: readonly Fault[] = themes[theme];
    while (time.nowMs < healedMs) {
      await this.#runUntil(time.nowMs + 4_000 + random.below(16_000));
      if (chosen.length === 0 || time.nowMs >= healedMs) continue;
      const fault = random.pick(chosen);
      this.#note(`fault: ${fault}`);
      faults[fault](this.#stage);
    }
    if (theme === "outage") {
      // The last report of a stopping archiver has to name the reason too.
      first.stop();
      await this.#runUntil(time.nowMs + 8_000);
    }
    // A process that has just started cannot know the reason before the store responds.
    if (theme === "wrong rights" && first.isRunning) await this.#runUntil(time.nowMs + 100);
    if (theme === "outage" || theme === "wrong rights") this.#checkWarning();
    Object.assign(store, { refuses: "nothing", lostResponses: 0 });
    if (theme !== "slow store") store.writeMs = 20;
    await this.#runUntil(endMs);
    await this.#checkRestores();
    await this.#checkForgeries();
  }

  async #runUntil(untilMs: number): Promise<void> {
    const { cluster, keys, time } = this.#stage;
    while (time.nowMs < untilMs) {
      const stepEndMs = Math.min(untilMs, time.nowMs + 500);
      do await (keys?.settled() ?? nextTurn());
      while (time.step(stepEndMs));
      if (this.#failure !== null) throw this.#failure.error;
      await this.#checks.openNewSegments();
      if (cluster.isUp && time.nowMs > this.#lostMs + noticeMs) this.#checks.checkLag();
      const lagMs = this.#checks.shown?.lagMs ?? Infinity;
      const isSteady = this.theme === "slow store" && time.nowMs > 60_000 && time.nowMs < quietMs;
      claim(!isSteady || lagMs < 10_000, () => `a slow store has caused a lag of ${lagMs} ms`);
    }
  }

  #checkWarning(): void {
    const { isWarning = false, text = "" } = this.#checks.shown ?? {};
    claim(isWarning && text.includes(refusalText), () => `health hides the refusal: ${text}`);
  }

  async #checkRestores(): Promise<void> {
    const { cluster, keys, random, store } = this.#stage;
    const { trueLagMs } = this.#checks;
    claim(trueLagMs === 0, () => `the archive stays ${trueLagMs} ms behind`);
    const newest = await new Archive(store.direct, keys?.reader).newest(() => {});
    if (newest.first.sequence > 1) this.coverage.add("old objects were deleted");
    for (const [group, { name, spans }] of restorableTimes(newest).entries()) {
      const mayHaveGap = ["rollbacks", "lost files", "small spool", "mixed"].includes(this.theme);
      claim(mayHaveGap || spans.length === 1, () => `keyspace ${name} has a gap`);
      const state = await this.#checks.checkRestore(name, { kind: "newest" });
      const lastWrite = cluster.group(group).history.findLast(({ isWrite }) => isWrite);
      claim(
        state.entry.index >= (lastWrite?.entry.index ?? 0),
        () => `the newest state of ${name} lacks a write`,
      );
      if (this.#lostMs > 0) continue;
      for (const { fromMs, toMs } of spans.slice(-2)) {
        for (const ms of [fromMs, fromMs + random.below(toMs - fromMs)])
          await this.#checks.checkRestore(name, { kind: "time", ms });
      }
    }
  }

  /** A restore names a forged object. It fails, or gives a state that the cluster had. */
  async #checkForgeries(): Promise<void> {
    const { keys, random, store } = this.#stage;
    if (keys === null) return;
    const { keyspaces, sequence } = await new Archive(store.direct, keys.reader).newest(() => {});
    const base = must(keyspaces[0]?.point?.shards[0], "default has a point").base.name;
    for (const name of [base, nameOfSegment(sequence)]) {
      const [bytes, forgery] = [
        must(store.objects.get(name), "it exists"),
        random.pick(forgeryNames),
      ];
      const others = [...store.objects].filter(
        ([each]) => each !== name && each.at(0) === name.at(0),
      );
      const other = others.at(-1)?.[1] ?? new Uint8Array();
      // Two bases of an idle group may have the same content.
      if (forgery === "swapped" && others.at(-1)?.[0].endsWith(name.slice(-23))) continue;
      const at = Math.floor(random.float() * bytes.length);
      store.objects.set(name, await forgeries[forgery]({ bytes, other, at, key: keys.reader }));
      const said: string[] = [];
      await this.#checks
        .checkRestore("default", { kind: "newest" }, (text) => said.push(text))
        .catch((error: unknown) => {
          if (!(error instanceof StartError)) throw error;
          said.push(error.message);
        });
      claim(
        said.join().includes(name),
        () => `${name} is ${forgery}, but the restore says: ${said.join()}`,
      );
      this.coverage.add("a forgery was named");
      store.objects.set(name, bytes);
    }
  }

  close(): void {
    for (const group of this.#stage.cluster.groups) group.close();
  }
}

export async function simulateArchive(seed: number) {
  const directory = mkdtempSync(join(tmpdir(), "kv-archive-sim-"));
  const simulation = new ArchiveSimulation(
    seed,
    directory,
    new SimKeys(await newKey(), await newKey()),
  );
  const failure = await simulation.run().then(
    () => null,
    (error: Error) => error,
  );
  simulation.close();
  rmSync(directory, { recursive: true });
  const { coverage, theme, trace } = simulation;
  return { seed, theme, failure, coverage, trace, simulatedMs: endMs };
}

export function describeArchiveRun(
  { seed, theme, failure, trace }: Awaited<ReturnType<typeof simulateArchive>>,
  eventCount: number,
): string {
  const verdict = failure === null ? "passes" : `fails: ${String(failure)}`;
  return [`seed ${seed} ${verdict} (${theme})`, ...trace.lastEvents.slice(-eventCount)].join("\n");
}
