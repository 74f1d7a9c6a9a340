/**
 * `npm run bench -- shrinking`: what follows a large deletion, in this build and in 2.0.0.
 *
 * | case | nodes | deletes | measures | goal |
 * |---|---|---|---|---|
 * | `cached` | one, in memory, no history | 7/8 of 2,000 MB | processor time of a lone put and get, after ÷ before | at most 2 |
 * | `cold` | three, on cold cloud disks | half of 320 MB | lone puts a second, after ÷ before | at least 0.7 |
 * | `full` | one, on a full disk in memory, no history | 3/4 of 400 MB | time until it accepts puts again | as in 2.0.0 |
 *
 *     npm run bench -- shrinking --only cold --builds this --mb 100
 */

import { parseArgs } from "node:util";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { lastRelease, type ProgramForm } from "../e2e/executable.ts";
import { Scope } from "../e2e/scope.ts";
import { SmallDisk } from "../e2e/small-disk.ts";
import { pauseFor, until } from "../e2e/wait.ts";
import { buildReleased } from "../released/history.ts";
import { run } from "../soak/run.ts";
import type { Figures } from "./disks/cases.ts";
import { databaseMb, mountDisks } from "./disks/cluster-disks.ts";
import { cloudSpeed, fullSpeed } from "./disks/slow-disk.ts";
import { AwaitedConnection } from "./http-connection.ts";
import { shuffled } from "./http-words.ts";
import { cpuUs } from "./processor-time.ts";
import { printColumns } from "./program/columns.ts";

const { values: flags } = parseArgs({
  options: {
    /** A regular expression: only cases with such a name. */
    only: { type: "string", default: "" },
    builds: { type: "string", default: "this,2.0.0" },
    /** The size of all values, in place of the size that each case has. */
    mb: { type: "string" },
    /** The length of each measurement. */
    seconds: { type: "string", default: "5" },
  },
});
const measuredMs = 1_000 * Number(flags.seconds);
const waitMsMax = 300_000;
const smallValue = "x".repeat(100);

/** Writes keys in random order, so that each of eight prefixes is scattered over the file. */
async function fill(cluster: Cluster, mb: number, valueBytes: number): Promise<void> {
  cluster.keepConnections();
  cluster.startAll();
  const leader = await cluster.whole();
  const value = Buffer.alloc(valueBytes, "x");
  const numbers = shuffled(0, Math.ceil((1e6 * mb) / valueBytes)).values();
  const writer = async (): Promise<void> => {
    for (const number of numbers)
      await leader.mustPut(`data/${number % 8}/${number}`, value, waitMsMax);
  };
  await Promise.all(Array.from({ length: 8 }, writer));
  await untilCheckpoint(cluster);
}

async function deleteEighths(cluster: Cluster, eighths: number): Promise<void> {
  await until("the keys are deleted", waitMsMax, async () => {
    const response = await cluster
      .node(1)
      .ask("DELETE", `/v1/kv?start=data/0&end=data/${eighths}&limit=1000`);
    assert.is(response.status, 200, response.text);
    return response.json()["deleted"] === 0;
  });
}

/** Waits until the writes so far are in the database files, so that a measurement does not include their cost. */
async function untilCheckpoint(cluster: Cluster): Promise<void> {
  const { commitIndex } = await (await cluster.leader()).status();
  for (const node of cluster.nodes)
    await until(
      "a checkpoint",
      waitMsMax,
      async () => (await node.status()).snapshotIndex >= commitIndex,
    );
}

/** Resolves to whether its requests have succeeded. */
type Round = (connection: AwaitedConnection, key: string) => Promise<boolean>;
const put: Round = async (connection, key) => (await connection.put(key, smallValue)) < 300;
const putAndGet: Round = async (connection, key) =>
  (await put(connection, key)) && (await connection.get(`/v1/kv/${key}`)) === 200;

/** Runs one round at a time. Only successful rounds count. */
async function loneRounds(node: ClusterNode, round: Round) {
  const connection = await AwaitedConnection.open(node.httpPort);
  const [startMs, startUs] = [performance.now(), cpuUs([node.process.pid])];
  let count = 0;
  while (performance.now() < startMs + measuredMs)
    if (await round(connection, `lone-${count % 1_000}`)) count++;
  connection.close();
  return {
    perSecond: (1_000 * count) / (performance.now() - startMs),
    costUs: (cpuUs([node.process.pid]) - startUs) / count,
  };
}

/** Call it at the end of the requests. A checkpoint truncates the file, so the file gets shorter in large steps. */
async function fileFigures({ nodes }: Cluster, filledMb: number): Promise<Figures> {
  const busyMb = databaseMb(nodes);
  await pauseFor(measuredMs);
  return {
    "file, MB": filledMb,
    "MB shorter after the requests": filledMb - busyMb,
    [`MB shorter after ${flags.seconds} more idle s`]: filledMb - databaseMb(nodes),
  };
}

async function filledSingleNode(scope: Scope, form: ProgramForm, mb: number, valueBytes: number) {
  const cluster = await Cluster.prepare(scope, {
    size: 1,
    forms: [form],
    flags: ["--history", "off"],
  });
  const node = cluster.node(1);
  const disk = new SmallDisk(scope, node, 1e6 * (2 * mb + 400));
  await fill(cluster, mb, valueBytes);
  return { cluster, node, disk };
}

async function cached(scope: Scope, form: ProgramForm, mb = 2_000): Promise<Figures> {
  const { cluster, node } = await filledSingleNode(scope, form, mb, 500_000);
  // This lets the runtime compile.
  await loneRounds(node, putAndGet);
  const before = await loneRounds(node, putAndGet);
  const filledMb = databaseMb([node]);
  await deleteEighths(cluster, 7);
  await untilCheckpoint(cluster);
  const after = await loneRounds(node, putAndGet);
  return {
    "µs before": before.costUs,
    "µs after": after.costUs,
    "after ÷ before": after.costUs / before.costUs,
    ...(await fileFigures(cluster, filledMb)),
  };
}

async function cold(scope: Scope, form: ProgramForm, mb = 320): Promise<Figures> {
  const cluster = await Cluster.prepare(scope, { forms: [form, form, form] });
  const disks = await mountDisks(scope, cluster, mb);
  const term = async (): Promise<number> => (await (await cluster.leader(waitMsMax)).status()).term;
  const coldRate = async (): Promise<number> => {
    await Promise.all(disks.map((disk) => disk.setSpeed(cloudSpeed)));
    for (const disk of disks) disk.cool();
    return (await loneRounds(await cluster.leader(waitMsMax), put)).perSecond;
  };
  await fill(cluster, mb, 50_000);
  const before = await coldRate();
  const [filledMb, termBefore] = [databaseMb(cluster.nodes), await term()];
  await Promise.all(disks.map((disk) => disk.setSpeed(fullSpeed)));
  await deleteEighths(cluster, 4);
  await untilCheckpoint(cluster);
  const after = await coldRate();
  return {
    "puts/s before": before,
    "puts/s after": after,
    "after ÷ before": after / before,
    elections: (await term()) - termBefore,
    ...(await fileFigures(cluster, filledMb)),
  };
}

async function full(scope: Scope, form: ProgramForm, mb = 400): Promise<Figures> {
  const { cluster, node, disk } = await filledSingleNode(scope, form, mb, 50_000);
  const putStatus = async (): Promise<number> => (await node.put("lone", smallValue)).status;
  disk.fill();
  await until("the node rejects puts", waitMsMax, async () => (await putStatus()) === 507);
  const [filledMb, startMs] = [databaseMb([node]), performance.now()];
  await deleteEighths(cluster, 6);
  await until("the node accepts puts", waitMsMax, async () => {
    // A node without requests might shrink its file faster.
    await node.get("data/7/7");
    return (await putStatus()) < 300;
  });
  return {
    "seconds until a put succeeds": (performance.now() - startMs) / 1_000,
    ...(await fileFigures(cluster, filledMb)),
  };
}

function formOf(scope: Scope, build: string): ProgramForm {
  if (build === "this") return "executable";
  if (build !== "2.0.0") throw new Error("--builds must be this, 2.0.0, or both with a comma");
  buildReleased(scope, lastRelease);
  return lastRelease;
}

await run(async (outer) => {
  const cases = Object.entries({ cached, cold, full }).filter(([name]) =>
    new RegExp(flags.only).test(name),
  );
  if (cases.length === 0) throw new Error("--only must match cached, cold or full");
  const builds = flags.builds.split(",");
  const forms = builds.map((build) => formOf(outer, build));
  for (const [name, measure] of cases) {
    const columns: Figures[] = [];
    for (const form of forms) {
      const scope = new Scope();
      outer.onEnd(() => scope.end());
      outer.onFailure(() => scope.testimony);
      columns.push(
        await measure(scope, form, flags.mb === undefined ? undefined : Number(flags.mb)),
      );
      await scope.end();
    }
    const rows = Object.keys(columns[0] ?? {}).map((figure) => [
      "",
      figure,
      ...columns.map((column) => column[figure]?.toFixed(2) ?? ""),
    ]);
    printColumns([[name, "", ...builds], ...rows]);
  }
});
