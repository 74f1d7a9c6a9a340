/**
 * `npm run sim -- bugs`: plants one bug after the other in a copy of the source and lets the simulator
 * look for it, within a budget of seeds. `--only TEXT`, as often as wanted, takes those whose names
 * contain it; `--write` renews their rows of the table in `planted-bugs.md`.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { plantedBugs, type PlantedBug } from "./planted-bugs.ts";
import { cpuSecondsMax, type SearchOutcome, searchWithBug } from "./planting.ts";

/** Seeds a bug may stay hidden for. */
const seedsMax = 3_000;

const table = fileURLToPath(new URL("planted-bugs.md", import.meta.url));

interface Found extends SearchOutcome {
  readonly bug: PlantedBug;
}

/** What a node was asked may be long. */
const messageMax = 240;

function row({ bug, seed, seconds, message }: Found): string {
  return `| ${bug.name} | \`${bug.file}\` | ${seed ?? "—"} | ${seconds.toFixed(1)} | ${brief(message)} |`;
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

function given(): { readonly only?: string[]; readonly write?: boolean } {
  try {
    return parseArgs({
      options: { only: { type: "string", multiple: true }, write: { type: "boolean" } },
    }).values;
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error);
    console.error(`${problem}; use: npm run sim -- bugs [--only TEXT …] [--write]`);
    process.exit(2);
  }
}

const { only = [""], write = false } = given();
const chosen = plantedBugs.filter(({ name }) => only.some((text) => name.includes(text)));
const found = chosen.map((bug) => {
  const result = { bug, ...searchWithBug(bug, { first: 1, last: seedsMax }) };
  console.log(row(result));
  return result;
});
const missed = found.filter(({ seed }) => seed === null);
if (write) {
  const head = [
    "# Planted bugs",
    "",
    `Each is put into a copy of the source; the simulator looks for it from seed 1 on, for ${seedsMax} seeds`,
    `or ${cpuSecondsMax} seconds of processor time at the most. \`npm run sim -- bugs --write\` makes this table.`,
    "Bugs whose names begin with `client:` are found by `npm run sim -- client`, those with `keyspaces:` by `npm run sim -- keyspaces`, those with `recovery:` by `npm run sim -- recovery`, those with `shards:` by `npm run sim -- shards`, those with `examples:` by `npm run sim -- examples`, bugs of the read lease by `npm run sim -- leases`, all others by `npm run sim -- nodes`.",
    "",
    "| bug | file | found by seed | seconds | what the simulator says |",
    "| --- | --- | --: | --: | --- |",
  ];
  const rows = knownRows();
  for (const each of found) rows.set(each.bug.name, row(each));
  const all = plantedBugs.flatMap(({ name }) => rows.get(name) ?? []);
  writeFileSync(table, [...head, ...all, ""].join("\n"));
}
console.log(`${found.length - missed.length} of ${found.length} planted bugs found`);
process.exitCode = missed.length === 0 ? 0 : 1;
