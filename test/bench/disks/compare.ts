/**
 * `npm run bench -- disks`: three nodes, each on a disk of its own with reads of 1 ms and syncs of 2 ms. `cases.ts` has the cases.
 *
 *     npm run bench -- disks --etcd /opt/etcd/etcd --beside ./kv-2.0.0 --stores /var/tmp/kv-stores
 *     npm run bench -- disks --keys 60000 --only cold-gets
 *
 * The keys are written once, to an image of a disk. Each cluster starts on three new disks with that image, and only one cluster runs
 * at a time. *Cold* means that the files were dropped from the page cache just before the case. The case itself warms them, so
 * mind its disk reads. The memory of etcd includes the mapped pages of its database.
 */

import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { cpus } from "node:os";
import { basename, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { kvExecutable, memoryMb } from "../cluster.ts";
import { versionOf } from "../peers.ts";
import { printColumns } from "../program/columns.ts";
import { directoryOfOthers } from "../program/processes.ts";
import { summarize } from "../table.ts";
import { fastData, groups, keyCountMin, type Case, type Figures, type Group } from "./cases.ts";
import { etcdContender } from "./etcd-store.ts";
import { kvContender } from "./kv-store.ts";
import { makeImage } from "./slow-disk.ts";
import { withNodes, type Contender } from "./store.ts";

const { values: flags } = parseArgs({
  options: {
    /** The number of keys on the slow disks. Each has a value of 1 KB. */
    keys: { type: "string", default: "300000" },
    /** A regular expression: only cases with such a name. */
    only: { type: "string", default: "" },
    seconds: { type: "string", default: "5" },
    /** With 0 rounds, the images are only written. */
    rounds: { type: "string", default: "1" },
    /** The executable of etcd. */
    etcd: { type: "string" },
    /** The executable of another build of kv. The flag can be repeated. */
    beside: { type: "string", multiple: true, default: [] },
    /** A directory that keeps the images for later runs. */
    stores: { type: "string" },
  },
});

function fail(message: string): never {
  console.error(message);
  process.exit(2);
}

function wholeFlag(name: "keys" | "seconds" | "rounds", least: number): number {
  const value = Number(flags[name]);
  return Number.isInteger(value) && value >= least
    ? value
    : fail(`--${name} needs a whole number of at least ${least}`);
}

const [keyCount, seconds, rounds] = [
  wholeFlag("keys", keyCountMin),
  wholeFlag("seconds", 1),
  wholeFlag("rounds", 0),
];
const wanted = new RegExp(flags.only);
const names = groups.flatMap(({ cases, kvCases }) => Object.keys({ ...cases, ...kvCases }));
if (!names.some((name) => wanted.test(name))) fail(`--only matches none of ${names.join(", ")}`);
const etcds = flags.etcd === undefined ? [] : [flags.etcd];
const versions = [kvExecutable, ...flags.beside, ...etcds].map(
  (file) => versionOf(file) ?? fail(`${file} cannot be run; name the path of an executable`),
);
// A node would otherwise read its whole database, and the cold cases would measure cached data.
process.env["KV_WARM_UP"] ??= "0";
const contenders = [
  kvContender("kv", kvExecutable, keyCount),
  ...flags.beside.map((file) => kvContender(basename(file), file, keyCount)),
  ...etcds.map((file) => etcdContender(file, keyCount)),
];
const scratch = directoryOfOthers();
const stores = resolve(flags.stores ?? scratch);
const results: {
  readonly name: string;
  readonly contender: Contender;
  readonly figures: Figures;
}[] = [];

const tell = (text: string): void =>
  void process.stderr.write(`${process.uptime().toFixed(0)} s: ${text}\n`);

const shown = (value: number): string =>
  Number.isFinite(value)
    ? value.toLocaleString("en-US", { maximumFractionDigits: value < 100 ? 2 : 0 })
    : "-";

async function imageOf(contender: Contender): Promise<string> {
  const image = join(stores, `${contender.kind}-${keyCount}.ext4`);
  if (existsSync(image)) return image;
  tell(`writing ${image}`);
  const directory = mkdtempSync(join(scratch, "seed-"));
  await contender.seed(directory);
  mkdirSync(stores, { recursive: true });
  makeImage(directory, image);
  rmSync(directory, { recursive: true });
  return image;
}

async function runCases(
  contender: Contender,
  group: Group,
  cases: readonly [string, Case][],
): Promise<void> {
  const image = group.isFastDisk ? null : await imageOf(contender);
  await withNodes(contender, image, async (nodes, disks) => {
    if (group.isFastDisk) await nodes.fill(fastData.keyCount, fastData.valueBytes);
    const scene = { nodes, disks, keyCount, seconds };
    for (const [name, run] of cases) {
      await group.prepare(scene);
      const term = await nodes.term();
      const figures = {
        ...(await run(scene)),
        elections: (await nodes.term()) - term,
        "peak MB of a node": Math.max(...nodes.processIds.map((id) => memoryMb(id).most)),
      };
      results.push({ name, contender, figures });
      const texts = Object.entries(figures).map(([figure, value]) => `${figure} ${shown(value)}`);
      tell(`${name}, ${contender.name}: ${texts.join("; ")}`);
    }
  });
}

function rowsOf(name: string): string[][] {
  const ofCase = results.filter((result) => result.name === name);
  return Object.keys(ofCase[0]?.figures ?? {}).map((figure, at) => {
    // A median would hide a single outage.
    const summary = /^(?:elections|failed|longest)/.test(figure) ? "most" : "median";
    const [own = NaN, ...others] = contenders.map((each) => {
      const found = ofCase.filter(({ contender }) => contender === each);
      return summarize(found.map(({ figures }) => figures[figure] ?? NaN))[summary];
    });
    const ratios = figure.endsWith("/s") ? others.map((other) => own / other) : [];
    return [at === 0 ? name : "", figure, ...[own, ...others, ...ratios].map(shown)];
  });
}

if (rounds === 0) {
  for (const contender of contenders) await imageOf(contender);
  process.exit(0);
}
// Each cluster of etcd adds a listener for the exit.
process.setMaxListeners(0);
for (let round = 0; round < rounds; round++) {
  for (const group of groups) {
    for (const contender of round % 2 === 0 ? contenders : contenders.toReversed()) {
      const all = Object.entries({ ...group.cases, ...(contender.kind === "kv" && group.kvCases) });
      const cases = all.filter(([name]) => wanted.test(name));
      if (cases.length === 0) continue;
      await runCases(contender, group, cases).catch((error: unknown) => {
        tell(`${contender.name} has failed: ${String(error)}`);
        process.exitCode = 1;
      });
    }
  }
}
console.log(`\n${cpus().length} × ${cpus()[0]?.model ?? "unknown"}; ${versions.join("; ")}`);
console.log(
  `${shown(keyCount)} keys, ${rounds} × ${seconds} s. Medians, but the most of elections, failures and longest puts\n`,
);
const heads = contenders.map(({ name }) => name);
printColumns([
  ["case", "figure", ...heads, ...heads.slice(1).map((name) => `× ${name}`)],
  ...names.flatMap(rowsOf),
]);
process.exit();
