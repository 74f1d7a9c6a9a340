/**
 * `npm run bench -- indexes`: the goals of indexes of values. It fails if a figure is above its limit.
 *
 * | case | measures |
 * |---|---|
 * | `no-index` | gets and puts without an index, with `builds.ts`. It runs only with `--beside FILE` |
 * | `put-cost` | a put with one index, beside the transaction by hand |
 * | `cold-build` | a build on slow disks, under puts |
 * | `cached-pages` | a page of 20 among all keys, beside a page among 10,000 keys |
 * | `cold-pages`, `cold-puts` | queries and indexed puts on slow disks, and the delay of other requests |
 *
 * The last four cases share one cluster, and need root.
 *
 *     npm run bench -- indexes --keys 30000 --only cold
 */

import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import type { Figures } from "../disks/cases.ts";
import { printColumns } from "../program/columns.ts";
import { directoryOfOthers } from "../program/processes.ts";
import { putCost } from "./put-cost.ts";
import {
  build,
  coldBuild,
  coldPages,
  coldPuts,
  pageCostsUs,
  warm,
  withStored,
  type StoredScene,
} from "./stored-cases.ts";

const { values: flags } = parseArgs({
  options: {
    /** A regular expression: only cases with such a name. */
    only: { type: "string", default: "" },
    keys: { type: "string", default: "1000000" },
    "value-bytes": { type: "string", default: "200" },
    seconds: { type: "string", default: "5" },
    /** The calls in flight in `put-cost`. */
    calls: { type: "string", default: "64" },
    /** A round of `put-cost` puts each of at most 10,000 keys once. */
    rounds: { type: "string", default: "5" },
    /** The executable of another build of kv. */
    beside: { type: "string" },
    /** A directory that keeps the images for later runs. */
    stores: { type: "string" },
  },
});

const undisturbed = { failed: 0, elections: 0 };
const limits = {
  "no-index": { "exit code": 0 },
  "put-cost": { ratio: 0.7 },
  "cold-build": {
    ...undisturbed,
    "longest ms": 500,
    "longest other put, ms": 500,
    "peak MB of a node": 350,
  },
  "cached-pages": { "500 pages: ratio": 2 },
  "cold-pages": undisturbed,
  "cold-puts": undisturbed,
};
type CaseName = keyof typeof limits;

const names = Object.keys(limits) as CaseName[];
const wanted = names.filter(
  (name) =>
    new RegExp(flags.only).test(name) && (name !== "no-index" || flags.beside !== undefined),
);
if (wanted.length === 0)
  throw new Error(`--only must match one of ${names.join(", ")}; no-index needs --beside FILE`);

async function report(name: CaseName, measure: () => Promise<Figures>): Promise<void> {
  if (!wanted.includes(name)) return;
  const limitOf: Figures = limits[name];
  const rows = Object.entries(await measure()).map(([figure, value]) => {
    const limit = limitOf[figure];
    const isMet = limit === undefined || value <= limit;
    if (!isMet) process.exitCode = 1;
    const shown = value.toLocaleString("en-US", { maximumFractionDigits: value < 100 ? 2 : 0 });
    return [
      name,
      figure,
      shown,
      limit === undefined ? "" : `${isMet ? "within" : "ABOVE"} ${limit}`,
    ];
  });
  printColumns(rows);
}

async function cachedPages(scene: StoredScene): Promise<Figures> {
  const many = await pageCostsUs(scene);
  const few = await withStored({ ...scene, keyCount: 10_000 }, async (small) => {
    await build(small);
    return pageCostsUs(small);
  });
  return {
    "500 pages: µs": many.same,
    "500 pages: µs among 10,000": few.same,
    "500 pages: ratio": many.same / few.same,
    "any page: µs": many.any,
    "any page: µs among 10,000": few.any,
    "any page: ratio": many.any / few.any,
  };
}

async function runStored(scene: StoredScene): Promise<void> {
  if (!wanted.includes("cold-build")) {
    await warm(scene);
    await build(scene);
  }
  await report("cold-build", () => coldBuild(scene));
  await report("cached-pages", () => cachedPages(scene));
  await report("cold-pages", () => coldPages(scene));
  await report("cold-puts", () => coldPuts(scene));
}

const valueBytes = Number(flags["value-bytes"]);
const scratch = directoryOfOthers();
await report("no-index", async () => {
  const words = [
    join(import.meta.dirname, "../builds.ts"),
    flags.beside ?? "",
    "--seconds",
    flags.seconds,
  ];
  return { "exit code": spawnSync("node", words, { stdio: "inherit" }).status ?? NaN };
});
await report("put-cost", () =>
  putCost({
    keyCount: Math.min(10_000, Number(flags.keys)),
    calls: Number(flags.calls),
    rounds: Number(flags.rounds),
    valueBytes,
  }),
);
if (wanted.some((name) => name !== "no-index" && name !== "put-cost")) {
  const stores = resolve(flags.stores ?? scratch);
  mkdirSync(stores, { recursive: true });
  await withStored(
    { keyCount: Number(flags.keys), seconds: Number(flags.seconds), valueBytes, stores },
    runStored,
  );
}
process.exit();
