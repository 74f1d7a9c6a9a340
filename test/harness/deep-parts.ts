/** Reads `deep-parts.txt`, which says which test files are outside the gate. */

import { readFileSync } from "node:fs";
import type { Runtime } from "./run-file.ts";
import { sharesSeeds } from "./share.ts";

const text = readFileSync(new URL("deep-parts.txt", import.meta.url), "utf8");

export const deepParts = Array.from(
  text.matchAll(/^\[(.*)\]([^[]*)/gm),
  ([, name = "", lines = ""]) => ({
    name,
    paths: [...(lines.match(/^[^#\s]\S*/gm) ?? [])],
  }),
);

export const deepPartNames = deepParts.map(({ name }) => name);

const partsByPath = new Map(
  deepParts.flatMap(({ name, paths }) => paths.map((path) => [path, name] as const)),
);

/** Null if the gate runs the file on this runtime. */
export const deepPartOf = (runtime: Runtime, path: string): string | null =>
  partsByPath.get(path) ?? (sharesSeeds(path) && runtime !== "bun" ? "simulations" : null);
