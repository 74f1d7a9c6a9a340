/**
 * Which command runs a test file. Each run of a file is in exactly one of three divisions:
 *
 *   npm test    the files of `quickPaths`, except long files
 *   test:deep   the files of `deep-parts.txt`, and all unit tests on Node.js and Deno
 *   test:gate   all other files. The gate is `lint`, `npm test` and `test:gate`
 *
 * End-to-end tests run on Node.js and start the executable. All others are unit tests, and run on Bun, because the
 * executable does. The path of a file also decides how it runs:
 *
 *   NAME.long.test.ts, NAME.release.test.ts   a long file: it runs after the short files
 *   NAME.seeds.test.ts                        a third of its seeds on each of Bun, Node.js and Deno
 *   test/runtime/                             the whole file on each of these runtimes
 */

import { readFileSync } from "node:fs";
import { bunSettingsOf } from "./bun-settings.ts";
import { isEndToEnd, isLong, kindPathOf } from "./file-kinds.ts";
import type { Runtime } from "./run-file.ts";
import { shareOf, sharesSeeds } from "./share.ts";

/** The beginnings of the paths that `npm test` runs. */
export const quickPaths: readonly string[] = [
  "test/console/",
  "test/linearizability/",
  "test/raft/",
  "test/repl/",
  "test/server/api/",
  "test/server/domains/jobs/",
  "test/server/domains/keys/",
  "test/server/domains/leases/",
  "test/server/state/",
  "test/storage/raft-log.",
  "test/style/",
  "test/sim/nodes.",
  "test/e2e/basics.",
  "test/e2e/client.",
  "test/e2e/kill-leader.",
  "test/e2e/snapshots.",
  "test/e2e/terminal.",
  "test/e2e/wipe.",
];

const deepText = readFileSync(new URL("deep-parts.txt", import.meta.url), "utf8");

export const deepParts = Array.from(
  deepText.matchAll(/^\[(.*)\]([^[]*)/gm),
  ([, name = "", lines = ""]) => ({ name, paths: [...(lines.match(/^[^#\s]\S*/gm) ?? [])] }),
);

export const deepPartNames = deepParts.map(({ name }) => name);

/** One run of a test file. */
export interface PlannedRun {
  readonly runtime: Runtime;
  readonly path: string;
  /** Variables besides those of the harness. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** In the order of their shares of the seeds. */
const unitRuntimes = ["bun", "node", "deno"] as const;

export function runsOf(path: string): PlannedRun[] {
  if (isEndToEnd(path)) return [{ runtime: "node", path, environment: bunSettingsOf(path) }];
  const isRepeated = kindPathOf(path).startsWith("test/runtime/") || sharesSeeds(path);
  return (isRepeated ? unitRuntimes : (["bun"] as const)).map((runtime, position) => ({
    runtime,
    path,
    environment: {
      ...(sharesSeeds(path) ? shareOf(position, unitRuntimes.length) : {}),
      ...(runtime === "bun" ? bunSettingsOf(path) : {}),
    },
  }));
}

const isOtherRuntime = ({ runtime, path }: PlannedRun): boolean =>
  runtime !== "bun" && !isEndToEnd(path);

/** `quick` for `npm test`, `gate` for the rest of the gate, or the name of a deep part. */
export function divisionOf(run: PlannedRun): string {
  const { path } = run;
  const listed = deepParts.find(({ paths }) => paths.includes(path))?.name;
  if (isOtherRuntime(run)) return sharesSeeds(path) ? "simulations" : (listed ?? "variants");
  const isQuick = !isLong(path) && quickPaths.some((start) => kindPathOf(path).startsWith(start));
  return listed ?? (isQuick ? "quick" : "gate");
}

export const testScripts = [
  "lint",
  "check",
  "test",
  "test:gate",
  "test:deep",
  "test:rest",
] as const;
type TestScript = (typeof testScripts)[number];

/**
 * The runs of an npm script, in stages. A stage begins when the stage before it has ended.
 * Short files never share a stage with long ones, which load the machine more and write builds into the checkout.
 */
export function testStages(
  script: TestScript,
  paths: readonly string[],
  deepPart = "all",
): PlannedRun[][] {
  const isLate = (run: PlannedRun): boolean => isLong(run.path) || isOtherRuntime(run);
  const parts = deepPart === "all" ? deepPartNames : [deepPart];
  const selectors: Record<TestScript, (run: PlannedRun) => boolean> = {
    lint: () => false,
    check: (run) => run.runtime === "bun" && !isLate(run),
    test: (run) => divisionOf(run) === "quick",
    "test:gate": (run) => divisionOf(run) === "gate",
    "test:deep": (run) => parts.includes(divisionOf(run)),
    "test:rest": (run) => divisionOf(run) !== "quick",
  };
  const runs = paths.flatMap(runsOf).filter(selectors[script]);
  return runs.some(isLate) ? [runs.filter((run) => !isLate(run)), runs.filter(isLate)] : [runs];
}
