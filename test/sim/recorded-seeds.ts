/** Reads and writes the table in `planted-bugs.md`, which has the seed that has last found each planted bug. */

import { readFileSync, writeFileSync } from "node:fs";
import { plantedBugs, type PlantedBug } from "./planted-bugs.ts";

const table = new URL("planted-bugs.md", import.meta.url);

/** `head` ends with the line below the names of the columns. */
function readTable() {
  const lines = readFileSync(table, "utf8").trimEnd().split("\n");
  const start = lines.findIndex((line) => line.startsWith("| ---")) + 1;
  const rows = lines.slice(start).map((line) => {
    const [, name, aim, seed] = line.split("|").map((cell) => cell.trim());
    return [name, { line, aim, seed: Number(seed) }] as const;
  });
  return { head: lines.slice(0, start), rows: new Map(rows) };
}

/** Null if the table has no seed for the bug, or a seed of another aim. */
export function recordedSeed({ name, aim }: PlantedBug): number | null {
  const row = readTable().rows.get(name);
  return row?.aim === (aim ?? "") && Number.isInteger(row.seed) ? row.seed : null;
}

/** `seed` is null if no seed has found the bug. */
export function recordSeed(bug: PlantedBug, seed: number | null): void {
  const { head, rows } = readTable();
  const lines = plantedBugs.flatMap(({ name, aim }) =>
    name === bug.name
      ? `| ${name} | ${aim ?? ""} | ${seed ?? "—"} |`
      : (rows.get(name)?.line ?? []),
  );
  writeFileSync(table, [...head, ...lines, ""].join("\n"));
}
