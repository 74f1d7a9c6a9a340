/**
 * Which command runs a test file, and on which runtime. The path alone decides:
 *
 *   path                npm test                     npm run test:long
 *   NAME.test.ts        runs it
 *   NAME.long.test.ts                                runs it
 *   NAME.seeds.test.ts  a third of its seeds         the other thirds, on Node.js and on Deno
 *   test/runtime/       as its name says             repeats it on Node.js and on Deno
 *
 * `npm run test:release` runs the files `NAME.release.test.ts`. `npm run test:rest` has the files of `test:long` and `test:release`.
 *
 * End-to-end tests run on Node.js and start the executable. All others are unit tests, and run on Bun, because the
 * executable does.
 */

import type { Runtime } from "./run-file.ts";
import { shareOf } from "./share.ts";

/** Test files that run on one runtime. */
export interface TestGroup {
  readonly runtime: Runtime;
  readonly paths: readonly string[];
  /** The variables of a file, besides those of the harness. */
  readonly environmentOf?: (path: string) => Readonly<Record<string, string>>;
}

export const testScripts = ["check", "test", "test:long", "test:release", "test:rest"] as const;
type Script = (typeof testScripts)[number];

const endToEndFolders = ["test/e2e/", "test/faults/", "test/recorded/", "test/released/"];
/** In the order of their shares of the seeds. */
const unitRuntimes = ["bun", "node", "deno"] as const;

export const isEndToEnd = (path: string): boolean =>
  endToEndFolders.some((folder) => path.startsWith(folder));
const isForRelease = (path: string): boolean => path.endsWith(".release.test.ts");
export const isLong = (path: string): boolean =>
  path.endsWith(".long.test.ts") || isForRelease(path);
const isSimulation = (path: string): boolean => /^test\/(sim|lab)\//.test(path);
const sharesSeeds = (path: string): boolean => path.endsWith(".seeds.test.ts");

/**
 * In a process of a few seconds, the last compiler tier of Bun costs more processor time than it saves: a tenth to a
 * fifth of a unit test. The long tests keep it, except simulations, which save up to a third without it.
 */
export const withoutLastTier = { BUN_JSC_useFTLJIT: "0" };

/** A node that runs for seconds under little load needs a fifth less time without both optimizing tiers. */
const withoutOptimizers = { BUN_JSC_useDFGJIT: "0", BUN_JSC_numberOfGCMarkers: "1" };

/** Whether the processes of an end-to-end test do little work each. The other tests run the executable as users do. */
const hasShortProcesses = (path: string): boolean =>
  !isLong(path) || path.startsWith("test/recorded/");

function unitGroup(runtime: Runtime, paths: readonly string[]): TestGroup {
  const share = shareOf(unitRuntimes.indexOf(runtime), unitRuntimes.length);
  return {
    runtime,
    paths: paths.filter((path) => !isEndToEnd(path)),
    environmentOf: (path) => ({
      ...(sharesSeeds(path) ? share : {}),
      ...(runtime === "bun" && (!isLong(path) || isSimulation(path)) ? withoutLastTier : {}),
    }),
  };
}

function endToEndGroup(paths: readonly string[]): TestGroup {
  return {
    runtime: "node",
    paths: paths.filter(isEndToEnd),
    environmentOf: (path) => (hasShortProcesses(path) ? withoutOptimizers : {}),
  };
}

/** The groups that each npm script runs, given all test files. */
export function testGroups(all: readonly string[]): Record<Script, TestGroup[]> {
  const short = all.filter((path) => !isLong(path));
  const long = all.filter((path) => isLong(path) && !isForRelease(path));
  const release = all.filter(isForRelease);
  const repeated = all.filter((path) => path.startsWith("test/runtime/") || sharesSeeds(path));
  const parts = {
    test: [unitGroup("bun", short), endToEndGroup(short)],
    "test:long": [
      unitGroup("node", repeated),
      unitGroup("deno", repeated),
      unitGroup("bun", long),
      endToEndGroup(long),
    ],
    "test:release": [unitGroup("bun", release), endToEndGroup(release)],
  };
  const rest = [...parts["test:long"], ...parts["test:release"]];
  return { ...parts, check: [unitGroup("bun", short)], "test:rest": rest };
}
