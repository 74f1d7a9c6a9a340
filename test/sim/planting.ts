/** Plants a bug in a copy of the source, and lets its simulator look for it. */

import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { packageSources } from "../../scripts/build-inputs.js";
import { runtimeCommand } from "../harness/run-file.ts";
import { withoutLastTier } from "../harness/bun-settings.ts";
import type { PlantedBug, SourceChange } from "./planted-bugs.ts";
import { recordedSeed } from "./recorded-seeds.ts";

/** Ends a process that hangs. That is an error, and says nothing about a bug. */
export const wallMsMax = 6 * 3_600_000;

const root = fileURLToPath(new URL("../..", import.meta.url));

/** The program of each simulator. All run on Bun, like the tests of their seeds. */
const simulators = {
  nodes: "test/sim/run.ts",
  leases: "test/sim/run.ts",
  client: "test/lab/client/run.ts",
  keyspaces: "test/sim/groups/run.ts",
  recovery: "test/sim/groups/run-recovery.ts",
  repair: "test/sim/groups/run-repair.ts",
  shards: "test/lab/shards/run.ts",
  guard: "test/lab/guard/run.ts",
  "sick-nodes": "test/lab/sick-nodes/run.ts",
  deadlines: "test/lab/deadlines/run.ts",
  archive: "test/cmd/archive/sim/run.ts",
  examples: "test/lab/examples/run.ts",
} as const;

interface SeedRange {
  readonly first: number;
  readonly last: number;
}

interface SearchOutcome {
  /** The first seed that fails. Null if all seeds pass. */
  readonly seed: number | null;
  readonly message: string;
}

export const changesOf = (bug: PlantedBug): SourceChange[] => (bug.also ? [bug, bug.also] : [bug]);

function plant(directory: string, changes: readonly SourceChange[]): void {
  for (const { file, find, replace } of changes) {
    const path = join(directory, file);
    const text = readFileSync(path, "utf8");
    if (text.split(find).length !== 2) throw new Error(`not exactly once in ${file}: ${find}`);
    writeFileSync(
      path,
      text.replace(find, () => replace),
    );
  }
}

function search(directory: string, bug: PlantedBug, { first, last }: SeedRange): SearchOutcome {
  const [program, ...args] = runtimeCommand("bun");
  args.push(simulators[bug.simulator ?? "nodes"], "--seeds", `${first}-${last}`, "--first");
  if (bug.aim !== undefined) args.push("--aim", bug.aim);
  const { stdout, stderr, error } = spawnSync(program, args, {
    ...{ cwd: directory, encoding: "utf8", timeout: wallMsMax, maxBuffer: 64 << 20 },
    env: {
      ...process.env,
      ...withoutLastTier,
      KV_SIM_LEASES: bug.simulator === "leases" ? "1" : "0",
      KV_STORY: bug.story ?? "",
    },
  });
  if (!/^\d+ seeds, /m.test(stdout)) {
    throw new Error(`"${bug.name}": the simulator did not finish: ${error?.message ?? stderr}`);
  }
  const failed = /^seed (\d+) fails: (.*)$/m.exec(stdout);
  return {
    seed: failed ? Number(failed[1]) : null,
    message: failed?.[2] ?? `the seeds ${first} to ${last} pass`,
  };
}

function copySource(): string {
  const directory = mkdtempSync(join(tmpdir(), "kv-planted-"));
  process.once("exit", () => rmSync(directory, { recursive: true }));
  for (const part of [...packageSources, "examples", "test", "package.json"]) {
    cpSync(join(root, part), join(directory, part), { recursive: true });
  }
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
  return directory;
}

/** The one copy of the source that this process uses. */
let copy: string | undefined;

/** Calls `run` with a copy of the source that has these changes, and then undoes them. */
export function withChanges<T>(changes: readonly SourceChange[], run: (directory: string) => T): T {
  const directory = (copy ??= copySource());
  const paths = changes.map(({ file }) => join(directory, file));
  const originals = new Map(paths.map((path) => [path, readFileSync(path)]));
  try {
    plant(directory, changes);
    return run(directory);
  } finally {
    for (const [path, bytes] of originals) writeFileSync(path, bytes);
  }
}

/** Tries the recorded seed, and then the seeds from 1 to `seedsMax`. A seed counts only if it passes without the bug. */
export function findBug(bug: PlantedBug, seedsMax: number): SearchOutcome {
  const found = withChanges(changesOf(bug), (directory) => {
    const seed = recordedSeed(bug) ?? 1;
    const tried = seed === 1 ? null : search(directory, bug, { first: seed, last: seed });
    return tried?.seed === seed ? tried : search(directory, bug, { first: 1, last: seedsMax });
  });
  if (found.seed === null) return found;
  const { seed, message } = runWithoutBug(bug, found.seed);
  if (seed === null) return found;
  return { seed: null, message: `seed ${seed} also fails without the bug: ${message}` };
}

/** The outcomes of runs without a bug. Many bugs are found by the same run. */
const controls = new Map<string, SearchOutcome>();

/** Runs one seed of the simulator of `bug` on the source as it is. If it fails, it proves nothing about the bug. */
function runWithoutBug(bug: PlantedBug, seed: number): SearchOutcome {
  const run = `${bug.simulator} ${bug.story} ${bug.aim} ${seed}`;
  const outcome =
    controls.get(run) ??
    withChanges([], (directory) => search(directory, bug, { first: seed, last: seed }));
  controls.set(run, outcome);
  return outcome;
}
