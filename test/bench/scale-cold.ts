/**
 * The cold cases of `npm run bench -- scale`: the first requests after the files were dropped from the page cache. Each measurement
 * has three new nodes on cloud disks (`disks/slow-disk.ts`).
 */

import { Buffer } from "node:buffer";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../server/base/assert.ts";
import { kvExecutable } from "./cluster.ts";
import { kvContender } from "./disks/kv-store.ts";
import { loadFor } from "./disks/load.ts";
import { cloudSpeed, makeImage, type SlowDisk } from "./disks/slow-disk.ts";
import { withNodes, type Nodes } from "./disks/store.ts";
import { cpuUs } from "./processor-time.ts";
import { directoryOfOthers } from "./program/processes.ts";
import type { ColdFigures, ColdPoint } from "./scale-series.ts";
import { keyOf, type BenchOperation } from "./subject.ts";

export const coldRequestCount = 15_000;
const clients = 64;

interface ColdData {
  readonly keyCount: number;
  readonly valueBytes: number;
  /**
   * The requests follow the start of the nodes, as after a reboot. A node that has run for seconds may have had its warm-up
   * already, and does not repeat it.
   */
  readonly isAfterStart?: true;
}

type ColdLoad = ColdData & { readonly operation: BenchOperation };

async function sendAll(nodes: Nodes, port: number, load: ColdLoad): Promise<void> {
  let left = coldRequestCount;
  const client = async (): Promise<void> => {
    const caller = await nodes.connect(port, load.valueBytes);
    while (left-- > 0) {
      const key = keyOf(Math.floor(Math.random() * load.keyCount));
      if (!(await caller.call(load.operation, key)))
        throw new Error(`the ${load.operation} of ${key} has failed`);
    }
    caller.close();
  };
  await Promise.all(Array.from({ length: clients }, client));
}

async function measure(
  nodes: Nodes,
  disks: readonly SlowDisk[],
  load: ColdLoad,
): Promise<ColdFigures> {
  await Promise.all(disks.map((disk) => disk.setSpeed(cloudSpeed)));
  if (!load.isAfterStart) {
    // Lets the runtime compile. More keys would fill the caches of the nodes.
    await loadFor(nodes, { ...load, clients, keyCount: 10 }, 1);
    for (const disk of disks) disk.cool();
  }
  const port = await nodes.leaderPort();
  const leaderDisk = must(disks[nodes.ports.indexOf(port)], "the leader has a disk");
  const readsBefore = leaderDisk.reads().count;
  const [usBefore, startMs] = [cpuUs(nodes.processIds), performance.now()];
  await sendAll(nodes, port, load);
  return {
    perSecond: (1_000 * coldRequestCount) / (performance.now() - startMs),
    cpuUs: (cpuUs(nodes.processIds) - usBefore) / coldRequestCount,
    diskReads: (leaderDisk.reads().count - readsBefore) / coldRequestCount,
  };
}

/** One point for each of `warmUps`, which says whether a node may read its cold database from end to end. */
export async function coldPoints(
  data: ColdData,
  warmUps: readonly boolean[],
): Promise<ColdPoint[]> {
  const value = Buffer.alloc(data.valueBytes, "x");
  const contender = kvContender("kv", kvExecutable, data.keyCount, () => value);
  const seed = mkdtempSync(join(directoryOfOthers(), "seed-"));
  const image = `${seed}.ext4`;
  await contender.seed(seed);
  makeImage(seed, image);
  rmSync(seed, { recursive: true });
  const figuresOf = (operation: BenchOperation): Promise<ColdFigures> =>
    withNodes(contender, image, (nodes, disks) => measure(nodes, disks, { ...data, operation }));
  const points: ColdPoint[] = [];
  for (const warmsUp of warmUps) {
    if (warmsUp) delete process.env["KV_WARM_UP"];
    else process.env["KV_WARM_UP"] = "0";
    points.push({ ...data, warmsUp, put: await figuresOf("put"), get: await figuresOf("get") });
  }
  rmSync(image);
  return points;
}
