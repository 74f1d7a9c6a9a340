/** Plants a bug in a copy of the source, and lets its simulator look for it. */

import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { packageSources } from "../../scripts/build-inputs.js";
import { runtimeCommand } from "../harness/run-file.ts";
import type { PlantedBug, SourceChange } from "./planted-bugs.ts";

/** The limit of one search is processor time, so other work of the machine does not count. */
export const cpuSecondsMax = 180;
/** Ends a search that hangs without using the processor. */
export const wallMsMax = 20 * cpuSecondsMax * 1_000;

const root = fileURLToPath(new URL("../..", import.meta.url));

/** The runtime and the program of each simulator. A seed of the client is another run on another runtime. */
const simulators = {
  nodes: [...runtimeCommand("node"), "test/sim/run.ts"],
  leases: [...runtimeCommand("node"), "test/sim/run.ts"],
  client: [...runtimeCommand("bun"), "test/lab/client/run.ts"],
  keyspaces: [...runtimeCommand("bun"), "test/sim/groups/run.ts"],
  recovery: [...runtimeCommand("bun"), "test/sim/groups/run-recovery.ts"],
  repair: [...runtimeCommand("bun"), "test/sim/groups/run-repair.ts"],
  shards: [...runtimeCommand("bun"), "test/lab/shards/run.ts"],
  guard: [...runtimeCommand("bun"), "test/lab/guard/run.ts"],
  examples: [...runtimeCommand("bun"), "test/lab/examples/run.ts"],
} as const;

export interface SeedRange {
  readonly first: number;
  readonly last: number;
  /** The search ends after this much processor time. Default: `cpuSecondsMax`. */
  readonly cpuSeconds?: number;
}

export interface SearchOutcome {
  /** The first seed that fails. Null if all seeds pass. */
  readonly seed: number | null;
  readonly seconds: number;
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

function search(directory: string, bug: PlantedBug, seeds: SeedRange): SearchOutcome {
  const { first, last, cpuSeconds = cpuSecondsMax } = seeds;
  const started = performance.now();
  const aim = bug.aim === undefined ? "" : ` --aim ${bug.aim}`;
  const script = `ulimit -t ${cpuSeconds}; exec "$0" "$1" --seeds ${first}-${last} --first${aim}`;
  const { stdout, stderr, signal } = spawnSync(
    "bash",
    ["-c", script, ...simulators[bug.simulator ?? "nodes"]],
    {
      ...{ cwd: directory, encoding: "utf8", timeout: wallMsMax, maxBuffer: 64 << 20 },
      env: {
        ...process.env,
        KV_SIM_LEASES: bug.simulator === "leases" ? "1" : "0",
        KV_STORY: bug.story ?? "",
      },
    },
  );
  const seconds = (performance.now() - started) / 1_000;
  if (!/^\d+ seeds, /m.test(stdout) && signal === null) {
    throw new Error(`"${bug.name}": the simulator did not run: ${stderr}`);
  }
  const failed = /^seed (\d+) fails: (.*)$/m.exec(stdout);
  return { seed: failed ? Number(failed[1]) : null, seconds, message: failed?.[2] ?? "not found" };
}

/** Calls `run` with a copy of the source that has these changes. */
export function withChanges<T>(changes: readonly SourceChange[], run: (directory: string) => T): T {
  const directory = mkdtempSync(join(tmpdir(), "kv-planted-"));
  try {
    for (const part of [...packageSources, "examples", "test", "package.json"]) {
      cpSync(join(root, part), join(directory, part), { recursive: true });
    }
    symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
    plant(directory, changes);
    return run(directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

export function searchWithBug(bug: PlantedBug, seeds: SeedRange): SearchOutcome {
  return withChanges(changesOf(bug), (directory) => search(directory, bug, seeds));
}

/** The outcomes of runs without a bug. Many bugs are found by the same run. */
const controls = new Map<string, SearchOutcome>();

/** Runs one seed of the simulator of `bug` on the source as it is. If it fails, it proves nothing about the bug. */
export function runWithoutBug(bug: PlantedBug, seed: number): SearchOutcome {
  const run = `${bug.simulator} ${bug.story} ${bug.aim} ${seed}`;
  const outcome = controls.get(run) ?? search(root, bug, { first: seed, last: seed });
  controls.set(run, outcome);
  return outcome;
}
