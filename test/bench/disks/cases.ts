/** The cases of the benchmark, in groups. The cases of a group run one after the other on one new cluster. */

import { setTimeout as pause } from "node:timers/promises";
import { cpuUs } from "../processor-time.ts";
import type { CaseName } from "../program/cases.ts";
import type { Figures as ProgramFigures, LoadArguments } from "../program/load.ts";
import { outputOfLoad } from "../program/processes.ts";
import { keyOf, keyPrefix, type BenchOperation } from "../subject.ts";
import { loadDuring, loadFor, type Clients } from "./load.ts";
import { cloudSpeed, fullSpeed, type SlowDisk, type Speed } from "./slow-disk.ts";
import { storedValueBytes, type Nodes } from "./store.ts";

export interface Scene {
  readonly nodes: Nodes;
  readonly disks: readonly SlowDisk[];
  readonly keyCount: number;
  readonly seconds: number;
}

export type Figures = Readonly<Record<string, number>>;
export type Case = (scene: Scene) => Promise<Figures>;

export interface Group {
  readonly isFastDisk?: true;
  /** Runs before each case, and is not measured. */
  readonly prepare: (scene: Scene) => Promise<void>;
  readonly cases?: Readonly<Record<string, Case>>;
  /** Cases that etcd does not run. */
  readonly kvCases?: Readonly<Record<string, Case>>;
}

/** The data on the fast disk, as in the benchmarks `etcd` and `program`. */
export const fastData = { keyCount: 100_000, valueBytes: 100 };
export const keyCountMin = 10_000;
const oneCachedKey = { clients: 1, keyCount: 1, valueBytes: storedValueBytes, pauseMs: 10 };

export const setSpeed = ({ disks }: Scene, speed: Speed): Promise<unknown> =>
  Promise.all(disks.map((disk) => disk.setSpeed(speed)));
export const diskReads = ({ disks }: Scene): number =>
  disks.reduce((sum, disk) => sum + disk.reads().count, 0);

/** Lets the runtime compile. It uses few keys, so that the others stay out of the caches of the nodes. */
async function exercise({ nodes }: Scene, seconds: number): Promise<void> {
  const few = { clients: 16, keyCount: 100, valueBytes: storedValueBytes };
  await Promise.all(
    (["get", "put"] as const).map((operation) => loadFor(nodes, { ...few, operation }, seconds)),
  );
}

const coldAfter =
  (exerciseSeconds: number) =>
  async (scene: Scene): Promise<void> => {
    await setSpeed(scene, fullSpeed);
    await exercise(scene, exerciseSeconds);
    for (const [at, disk] of scene.disks.entries()) disk.cool(scene.nodes.processIds[at]);
    await setSpeed(scene, cloudSpeed);
  };

async function warm(scene: Scene): Promise<void> {
  await setSpeed(scene, fullSpeed);
  for (const disk of scene.disks) disk.warm();
  await exercise(scene, 2);
  await setSpeed(scene, cloudSpeed);
}

/** The rates of loads that run at the same time. Costs are summed over all nodes. */
const rates =
  (...loads: (Pick<Clients, "operation" | "clients"> & Partial<Clients>)[]): Case =>
  async (scene) => {
    const { nodes, keyCount, seconds } = scene;
    const before = { reads: diskReads(scene), us: cpuUs(nodes.processIds) };
    const all = await Promise.all(
      loads.map(async (load) => {
        const served = await loadFor(
          nodes,
          { keyCount, valueBytes: storedValueBytes, ...load },
          seconds,
        );
        return [load.operation, served] as const;
      }),
    );
    const figures: Record<string, number> = {};
    let [count, failed] = [0, 0];
    for (const [operation, served] of all) {
      figures[`${operation}s/s`] = served.perSecond;
      figures[`${operation} p99 ms`] = served.p99Ms;
      count += served.count;
      failed += served.failed;
    }
    if (scene.disks.length > 0)
      figures["disk reads/request"] = (diskReads(scene) - before.reads) / count;
    return { ...figures, "CPU µs/request": (cpuUs(nodes.processIds) - before.us) / count, failed };
  };

const many = (operation: BenchOperation): Case => rates({ operation, clients: 64 });
const fastPuts = (clients: number): Case => rates({ operation: "put", clients, ...fastData });

/**
 * The puts of one client beside a large request. They continue for `seconds`, and for a second after the response, because work
 * may follow it. The request is abandoned after three times `seconds`, and then has the status 0.
 */
const stall =
  (method: string, path: string, asked: "leader" | "all" = "leader"): Case =>
  async (scene) => {
    const { nodes, seconds } = scene;
    const ports = asked === "all" ? nodes.ports : [await nodes.leaderPort()];
    const readsBefore = diskReads(scene);
    const send = async (port: number): Promise<number> => {
      const response = await fetch(`http://127.0.0.1:${port}${path}`, {
        method,
        signal: AbortSignal.timeout(3_000 * seconds),
      });
      await response.arrayBuffer();
      return response.status;
    };
    let request: Figures = {};
    const served = await loadDuring(nodes, { ...oneCachedKey, operation: "put" }, async () => {
      const startMs = performance.now();
      const statuses = await Promise.all(ports.map((port) => send(port).catch(() => 0)));
      const tookMs = performance.now() - startMs;
      request = {
        "request ms": tookMs,
        "request status": statuses.find((status) => status !== 200) ?? 200,
      };
      await pause(Math.max(1_000, 1_000 * seconds - tookMs));
    });
    const { longestMs, perSecond, failed } = served;
    return {
      "longest put ms": longestMs,
      "puts/s": perSecond,
      ...request,
      "disk reads": diskReads(scene) - readsBefore,
      failed,
    };
  };

/** Puts with `ttl` run last, because a plain put that removes a deadline is slower. */
async function library({ nodes: { ports, processIds }, seconds }: Scene): Promise<Figures> {
  const rate = async (kind: CaseName): Promise<number> => {
    const words: LoadArguments = {
      store: "kv",
      packages: ".",
      hasOwnRevisions: true,
      calls: 64,
      kind,
      ports,
      processIds,
      seconds,
      ...fastData,
    };
    const output = await outputOfLoad(
      "node",
      new URL("../program/load.ts", import.meta.url),
      words,
    );
    return (JSON.parse(output) as ProgramFigures).perSecond;
  };
  const [first, incr, last, ttl] = [
    await rate("put"),
    await rate("incr"),
    await rate("put"),
    await rate("put-ttl"),
  ];
  const plain = (first + last) / 2;
  return { "puts/s": plain, "ttl ÷ puts": ttl / plain, "incr ÷ puts": incr / plain };
}

/** Leaves old versions all over the database, as steady writers do between two compactions of etcd. */
async function coldAfterOverwrites(scene: Scene): Promise<void> {
  await many("put")(scene);
  await coldAfter(2)(scene);
}

async function putsDuringCompaction(scene: Scene): Promise<Figures> {
  await scene.nodes.compact?.();
  return many("put")(scene);
}

const justStarted: Record<string, Case> = {
  idle: rates({ ...oneCachedKey, operation: "get" }),
  count: stall("GET", `/v1/kv?prefix=${keyPrefix}&count`),
  list: stall("GET", `/v1/kv?prefix=${keyPrefix}&limit=10000`),
  scrape: stall("GET", "/metrics", "all"),
  delete: stall("DELETE", `/v1/kv?start=${keyOf(5_000)}&end=${keyOf(9_000)}`),
};

export const groups: readonly Group[] = [
  { prepare: coldAfter(2), cases: { "cold-gets": many("get"), "cold-puts": many("put") } },
  { prepare: coldAfterOverwrites, cases: { "cold-puts-compacting": putsDuringCompaction } },
  {
    prepare: warm,
    cases: {
      "warm-gets": many("get"),
      "warm-mixed": rates({ operation: "get", clients: 8 }, { operation: "put", clients: 8 }),
    },
  },
  ...Object.entries(justStarted).map(([name, run]) => ({
    prepare: coldAfter(0.3),
    kvCases: { [name]: run },
  })),
  {
    isFastDisk: true,
    prepare: async ({ nodes }) =>
      void (await loadFor(nodes, { operation: "put", clients: 64, ...fastData }, 2)),
    cases: { "fast-256": fastPuts(256), "fast-64": fastPuts(64), "fast-1": fastPuts(1) },
    kvCases: { library },
  },
];
