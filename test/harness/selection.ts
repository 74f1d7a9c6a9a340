/**
 * Which command runs a test file, and on which runtime:
 *
 *   NAME.test.ts          `npm test` if it is a main file or a cheap unit test, otherwise `test:medium`
 *   NAME.long.test.ts     `test:long`
 *   NAME.release.test.ts  `test:release`
 *   NAME.seeds.test.ts    a third of its seeds like `NAME.test.ts`; `test:long` has the other thirds, on Node.js and on Deno
 *   test/runtime/         as its name says; `test:long` repeats it on Node.js and on Deno
 *
 * `npm run test:rest` has the files of `test:medium`, `test:long` and `test:release`. The recorded times only move a file
 * between `npm test` and `test:medium`. The path alone decides its runtimes, its seeds and its variables.
 *
 * `.ci/run` divides the files of `test:rest` in another way. `test:deep` has the files that `deep-parts.txt` lists, and
 * `test:gate` has the others. The gate is `lint`, `npm test` and `test:gate`.
 *
 * End-to-end tests run on Node.js and start the executable. All others are unit tests, and run on Bun, because the
 * executable does.
 */

import { deepPartOf } from "./deep-parts.ts";
import type { Runtime } from "./run-file.ts";
import { shareOf, sharesSeeds } from "./share.ts";
import { timesKey, type TimesTable } from "./times.ts";

/** Test files that run on one runtime. */
export interface TestGroup {
  readonly runtime: Runtime;
  readonly paths: readonly string[];
  /** The variables of a file, besides those of the harness. */
  readonly environmentOf?: (path: string) => Readonly<Record<string, string>>;
}

export const testScripts = [
  "lint",
  "check",
  "test",
  "test:medium",
  "test:long",
  "test:release",
  "test:rest",
  "test:gate",
  "test:deep",
] as const;
type TestScript = (typeof testScripts)[number];

const endToEndFolders = ["test/e2e/", "test/faults/", "test/recorded/", "test/released/"];
/** In the order of their shares of the seeds. */
const unitRuntimes = ["bun", "node", "deno"] as const;

export const isEndToEnd = (path: string): boolean =>
  endToEndFolders.some((folder) => path.startsWith(folder));
const isForRelease = (path: string): boolean => path.endsWith(".release.test.ts");
export const isLong = (path: string): boolean =>
  path.endsWith(".long.test.ts") || isForRelease(path);
const isSimulation = (path: string): boolean => /^test\/(sim|lab)\//.test(path);

/**
 * In a process of a few seconds, the last compiler tier of Bun costs more processor time than it saves: a tenth to a
 * fifth of a unit test. The long tests keep it, except simulations, which save up to a third without it. The other tiers
 * are fast, and cost less in the main thread.
 */
export const withoutLastTier = { BUN_JSC_useFTLJIT: "0", BUN_JSC_useConcurrentJIT: "0" };

/**
 * `cmd/serve/heap.ts` starts the first two tiers early, which takes up to half of the processor time of a node in a test.
 * Here the first begins as by default, and the second after 15 times the default use. Code that stays hot still reaches every tier.
 */
const withLaterTiers = {
  BUN_JSC_thresholdForJITAfterWarmUp: "500",
  BUN_JSC_thresholdForOptimizeAfterWarmUp: "15000",
  BUN_JSC_thresholdForOptimizeAfterLongWarmUp: "15000",
  BUN_JSC_thresholdForOptimizeSoon: "15000",
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "1000000",
  // A second thread of the collector does not help while all cores are busy.
  BUN_JSC_numberOfGCMarkers: "1",
};

/** A node that runs for seconds under little load needs a fifth less time without both optimizing tiers. */
const withoutOptimizers = {
  ...withLaterTiers,
  BUN_JSC_useDFGJIT: "0",
  BUN_JSC_useConcurrentJIT: "0",
};

/** Bun collects garbage on a timer and in other threads. A node needs a tenth less time if it only collects when its heap has grown. */
const withFewerCollections = {
  BUN_GC_TIMER_DISABLE: "1",
  BUN_JSC_useConcurrentGC: "0",
  BUN_JSC_useWarmUpMarkedBlocks: "0",
  MIMALLOC_PURGE_DELAY: "10000",
};

/** These tests check the memory of a node, so they keep its collector as it is. */
const checksMemory = /^test\/e2e\/(?:hostile-peer|watch\.release)/;

/** Whether the processes of an end-to-end test do little work each. */
const hasShortProcesses = (path: string): boolean =>
  !isLong(path) || path.startsWith("test/recorded/");

/** The long tests of faults, of settings and of a year run the program as users do. */
const withOwnSettings = /^test\/(?:faults\/|e2e\/year|e2e\/settings\/)/;

function endToEndEnvironment(path: string): Record<string, string> {
  if (isLong(path) && withOwnSettings.test(path)) return {};
  return {
    ...(hasShortProcesses(path) ? withoutOptimizers : withLaterTiers),
    ...(checksMemory.test(path) ? {} : withFewerCollections),
  };
}

function bunEnvironment(path: string): Record<string, string> {
  if (isLong(path) && !isSimulation(path)) return {};
  // These run real nodes and clients, as end-to-end tests do.
  if (/^test\/(?:client|node)\//.test(path))
    return { ...withoutLastTier, ...withLaterTiers, ...withFewerCollections };
  return withoutLastTier;
}

function unitGroup(runtime: Runtime, paths: readonly string[]): TestGroup {
  const share = shareOf(unitRuntimes.indexOf(runtime), unitRuntimes.length);
  return {
    runtime,
    paths: paths.filter((path) => !isEndToEnd(path)),
    environmentOf: (path) => ({
      ...(sharesSeeds(path) ? share : {}),
      ...(runtime === "bun" ? bunEnvironment(path) : {}),
    }),
  };
}

function endToEndGroup(paths: readonly string[]): TestGroup {
  return {
    runtime: "node",
    paths: paths.filter(isEndToEnd),
    environmentOf: endToEndEnvironment,
  };
}

const stageOf = (paths: readonly string[]): TestGroup[] => [
  unitGroup("bun", paths),
  endToEndGroup(paths),
];

/** `npm test` has these files, whatever they cost: three nodes and HTTP, the prompt, a killed leader, a wiped node, a simulation. */
export const mainFiles: readonly string[] = [
  "test/e2e/basics.test.ts",
  "test/e2e/client.test.ts",
  "test/e2e/terminal.test.ts",
  "test/e2e/kill-leader.test.ts",
  "test/e2e/wipe.test.ts",
  "test/e2e/snapshots.test.ts",
  "test/sim/nodes.seeds.test.ts",
];

/** Two cores have 360 s in three minutes. The build and the main files take about 70 s, and the remainder is a margin. */
const cheapFilesMsMax = 170_000;

/** The cheapest unit tests that fit into `cheapFilesMsMax` together. A file without a recorded time is not among them. */
function cheapFiles(paths: readonly string[], times: TimesTable): string[] {
  const files = paths.flatMap((path) => {
    const time = times.get(timesKey("bun", path));
    if (time === undefined || isEndToEnd(path) || mainFiles.includes(path)) return [];
    // A file that only waits still occupies a job, which has at least half a core.
    return [{ path, costMs: Math.max(time.processorMs, time.durationMs / 2) }];
  });
  const cheap: string[] = [];
  let totalMs = 0;
  for (const { path, costMs } of files.toSorted((a, b) => a.costMs - b.costMs)) {
    totalMs += costMs;
    if (totalMs <= cheapFilesMsMax) cheap.push(path);
  }
  return cheap;
}

/**
 * The stages of each npm script, given all test files. A stage is a list of groups, and begins when the stage before it has ended.
 * Short files never share a stage with long ones, which load the machine more and write builds into the checkout.
 */
export function testStages(
  all: readonly string[],
  times: TimesTable,
  deepPart = "all",
): Record<TestScript, TestGroup[][]> {
  const short = all.filter((path) => !isLong(path));
  const shortOfGate = short.filter((path) => deepPartOf("bun", path) === null);
  const quick = new Set([...mainFiles, ...cheapFiles(shortOfGate, times)]);
  const long = all.filter((path) => isLong(path) && !isForRelease(path));
  const release = all.filter(isForRelease);
  const repeated = all.filter((path) => path.startsWith("test/runtime/") || sharesSeeds(path));
  const mediumStage = stageOf(short.filter((path) => !quick.has(path)));
  const longStage = [unitGroup("node", repeated), unitGroup("deno", repeated), ...stageOf(long)];
  const rest = [mediumStage, [...longStage, ...stageOf(release)]];
  const restIn = (isChosen: (part: string | null) => boolean): TestGroup[][] =>
    rest.map((groups) =>
      groups.map((group) => ({
        ...group,
        paths: group.paths.filter((path) => isChosen(deepPartOf(group.runtime, path))),
      })),
    );
  return {
    lint: [[]],
    check: [[unitGroup("bun", short)]],
    test: [stageOf(short.filter((path) => quick.has(path)))],
    "test:medium": [mediumStage],
    "test:long": [longStage],
    "test:release": [stageOf(release)],
    "test:rest": rest,
    "test:gate": restIn((part) => part === null),
    "test:deep": restIn((part) => (deepPart === "all" ? part !== null : part === deepPart)),
  };
}
