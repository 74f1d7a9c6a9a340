/**
 * `npm run sim -- bugs`: plants one bug after the other in a copy of the source and lets the simulator look for it. It
 * tries the seed of the table in `planted-bugs.md` first. If that seed passes, it searches from seed 1. Then it plants the
 * bugs of `planted-regressions.ts` and runs their scripted tests. Their names begin with `regression:`.
 *
 * - `--only TEXT`, as often as wanted, takes the bugs whose names contain the text.
 * - `--seconds N` limits the processor time of each search.
 * - `--write` renews the row of each bug as soon as its search ends.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { plantedBugs, type PlantedBug } from "./planted-bugs.ts";
import { regressions } from "./planted-regressions.ts";
import { cpuSecondsMax, runWithoutBug, type SearchOutcome, searchWithBug } from "./planting.ts";
import { proveRegression } from "./regression-proof.ts";

/** Seeds a bug may stay hidden for. */
const seedsMax = 3_000;

const table = fileURLToPath(new URL("planted-bugs.md", import.meta.url));

const head = [
  "# Planted bugs",
  "",
  "Each is put into a copy of the source. The simulator tries the seed of this table. If that seed passes, it searches from seed 1 on,",
  `for ${seedsMax} seeds or ${cpuSecondsMax} seconds of processor time at the most. \`npm run sim -- bugs --write\` makes this table.`,
  "Bugs whose names begin with `client:` are found by `npm run sim -- client`, those with `keyspaces:` by `npm run sim -- keyspaces`, those with `recovery:` by `npm run sim -- recovery`, those with `shards:` by `npm run sim -- shards`, those with `examples:` by `npm run sim -- examples`, those with `guard:` by `npm run sim -- guard`, bugs of the read lease by `npm run sim -- leases`, all others by `npm run sim -- nodes`.",
  "A name after a seed is the `--aim` of the run. The seconds are those of the last search, which may have run only that seed.",
  "",
  "| bug | file | found by seed | seconds | what the simulator says |",
  "| --- | --- | --: | --: | --- |",
];

/** What a node was asked may be long. */
const messageMax = 240;

function rowOf({ name, file, aim }: PlantedBug, { seed, seconds, message }: SearchOutcome): string {
  const run = `${seed ?? "—"}${aim === undefined ? "" : ` ${aim}`}`;
  return `| ${name} | \`${file}\` | ${run} | ${seconds.toFixed(1)} | ${brief(message)} |`;
}

function brief(message: string): string {
  const text = message.replaceAll("|", "/");
  return text.length > messageMax ? `${text.slice(0, messageMax)}…` : text;
}

/** The rows of the table as it is, by the name of the bug. */
function knownRows(): Map<string, string> {
  const rows = new Map<string, string>();
  for (const line of readFileSync(table, "utf8").split("\n")) {
    const name = /^\| (.*?) +\| `/.exec(line)?.[1];
    if (name !== undefined) rows.set(name, line);
  }
  return rows;
}

/** Null if the table has no seed for the bug, or one of another aim. */
function knownSeed(bug: PlantedBug): number | null {
  const run = knownRows().get(bug.name)?.split("|")[3] ?? "";
  const [seed = "", aim] = run.trim().split(" ");
  return /^\d+$/.test(seed) && aim === bug.aim ? Number(seed) : null;
}

function saveRow(bug: PlantedBug, row: string): void {
  const rows = knownRows().set(bug.name, row);
  const all = plantedBugs.flatMap(({ name }) => rows.get(name) ?? []);
  writeFileSync(table, [...head, ...all, ""].join("\n"));
}

function search(bug: PlantedBug, cpuSeconds: number): SearchOutcome {
  const seed = knownSeed(bug);
  const known = seed === null ? null : searchWithBug(bug, { first: seed, last: seed });
  if (known !== null && known.seed !== null) return known;
  return searchWithBug(bug, { first: 1, last: seedsMax, cpuSeconds });
}

/** A seed that also fails without the bug has not found it. */
function confirmed(bug: PlantedBug, outcome: SearchOutcome): SearchOutcome {
  const control = outcome.seed === null ? null : runWithoutBug(bug, outcome.seed);
  if (control === null || control.seed === null) return outcome;
  const message = `seed ${control.seed} also fails without the bug: ${control.message}`;
  return { ...outcome, seed: null, message };
}

function given(): { only: string[]; cpuSeconds: number; write: boolean } {
  try {
    const { only, seconds, write } = parseArgs({
      options: {
        only: { type: "string", multiple: true, default: [""] },
        seconds: { type: "string", default: String(cpuSecondsMax) },
        write: { type: "boolean", default: false },
      },
    }).values;
    if (!/^[1-9]\d*$/.test(seconds)) throw new Error(`--seconds "${seconds}" is no whole number`);
    return { only, cpuSeconds: Number(seconds), write };
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error);
    console.error(`${problem}; use: npm run sim -- bugs [--only TEXT …] [--seconds N] [--write]`);
    process.exit(2);
  }
}

const { only, cpuSeconds, write } = given();
const isChosen = (name: string): boolean => only.some((text) => name.includes(text));
const chosen = plantedBugs.filter(({ name }) => isChosen(name));
let foundCount = 0;
for (const bug of chosen) {
  const outcome = confirmed(bug, search(bug, cpuSeconds));
  const row = rowOf(bug, outcome);
  console.log(row);
  if (write) saveRow(bug, row);
  if (outcome.seed !== null) foundCount++;
}
const scripted = regressions.filter(({ name }) => isChosen(`regression: ${name}`));
for (const bug of scripted) {
  const { isFound, message } = proveRegression(bug);
  console.log(`regression: ${bug.name}\n  ${bug.testFile}: ${message}`);
  if (isFound) foundCount++;
}
const total = chosen.length + scripted.length;
console.log(`${foundCount} of ${total} planted bugs found`);
process.exitCode = foundCount === total ? 0 : 1;
