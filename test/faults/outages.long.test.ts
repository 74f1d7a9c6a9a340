/**
 * A hung or slow leader costs clients little more than a killed leader, which is the control.
 *
 * This file measures times, so it must run alone. The other tests of faults share the cores, and their deadlines only detect
 * hangs. `test/lab/sick-nodes/cells.ts` has tighter limits, in simulated time.
 */

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client } from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { SlowSyncs } from "../bench/slow-syncs.ts";
import { Cluster, type ClusterNode, electionMs } from "../e2e/cluster.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { lacksProgram, skipped } from "../harness/skipped.ts";
import { startWitness } from "../harness/stalls.ts";
import { freeze } from "./process-faults.ts";

/** Time beyond the control. The nodes need about 3 s to find a sick disk, and an election may need a second try. */
const extraReplacementMs = 7_000;
/** Time beyond the control. The followers of a silent leader wait for 1.5 s, and an election may need a second try. */
const extraPutMs = 4_000;
/** A node takes at most five seconds for a request, and waits two seconds for a leader. */
const httpTimeoutMs = 9_000;
/** A series of writes after a fault may take `factor` times as long as its reference, plus `extraMs`. */
const series = { writes: 40, factor: 3, extraMs: 2_000 };
/** After a sync of less than 1 ms, the next sync runs on the main thread. A hung sync would then freeze the whole node. */
const healthySyncMs = 2;
/** Shorter stalls of the machine do not count. */
const stallMsMin = 500;
/** If the machine stalls for this time in all, a request may time out on a correct cluster. */
const timeoutStallMs = 3_000;

type LeaderFault = (leader: ClusterNode, syncs: SlowSyncs) => void | Promise<void>;

interface Outage {
  /** From the fault until another node leads. */
  readonly replacementMs: number;
  readonly longestPutMs: number;
  /** The series before the fault, after the replacement of the leader, and after its return. */
  readonly seriesMs: Readonly<Record<"healthy" | "replaced" | "returned", number>>;
  readonly failures: readonly string[];
  /** The sum of the machine's stalls. It extends each limit, so a short stall does not excuse a long outage. */
  readonly stalledMs: number;
}

async function durationOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return Math.round(performance.now() - startMs);
}

/** Writes with a client that has the default options, and with plain HTTP at a healthy node. */
class OutageWriter {
  readonly failures: string[] = [];
  longestPutMs = 0;
  /** The request in flight. It needs a response, but the status may be an error, because plain HTTP has no retries. */
  httpPut: Promise<unknown> | null = null;
  readonly #kv: Client;
  readonly #healthy: ClusterNode;

  constructor(scope: Scope, cluster: Cluster, healthy: ClusterNode) {
    this.#kv = connect(cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`));
    this.#healthy = healthy;
    scope.onEnd(() => this.#kv.close());
  }

  async write(): Promise<void> {
    const note = (error: unknown): void => void this.failures.push(String(error));
    this.httpPut ??= this.#healthy
      .put("http", "x", { timeoutMs: httpTimeoutMs })
      .catch(note)
      .finally(() => (this.httpPut = null));
    const putMs = await durationOf(() => this.#kv.put("client", "x").catch(note));
    this.longestPutMs = Math.max(this.longestPutMs, putMs);
  }

  /** Pauses between the writes, so the nodes are almost idle. */
  writeUntil(what: string, holds: () => Promise<boolean>): Promise<boolean> {
    return until(what, electionMs, () => this.write().then(holds));
  }

  async writeSeries(): Promise<void> {
    for (let count = 0; count < series.writes && this.failures.length === 0; count++)
      await this.write();
  }
}

/** Each fault gets a new cluster, because a node avoids the leadership for a while after a fault. */
async function measureOutage(scope: Scope, fault: LeaderFault): Promise<Outage> {
  const cluster = await Cluster.prepare(scope);
  const disks = cluster.nodes.map((node) => {
    const disk = new SlowSyncs(scope.temporaryDirectory());
    disk.take(healthySyncMs);
    node.environment = disk.environment;
    return disk;
  });
  cluster.startAll();
  const leader = await cluster.whole();
  const syncs = must(disks[leader.id - 1], "each node has a disk");
  const others = cluster.nodes.filter((node) => node !== leader);
  const writer = new OutageWriter(scope, cluster, must(others[0], "there is a follower"));
  const healthy = await durationOf(() => writer.writeSeries());

  const witness = await startWitness(stallMsMin);
  scope.onEnd(witness.stop);
  writer.longestPutMs = 0;
  await fault(leader, syncs);
  const replacementMs = await durationOf(() =>
    writer.writeUntil("another leader", async () => {
      const states = await Promise.all(others.map((node) => node.status()));
      return states.some(({ role }) => role === "leader");
    }),
  );
  const replaced = await durationOf(() => writer.writeSeries());
  await writer.httpPut;

  syncs.take(healthySyncMs);
  leader.process.signal("SIGCONT");
  cluster.startAll();
  await writer.writeUntil("the old leader is ready", () => leader.isReady());
  const returned = await durationOf(() => writer.writeSeries());
  await writer.httpPut;
  await cluster.assertSameState();
  const { longestPutMs, failures } = writer;
  const seriesMs = { healthy, replaced, returned };
  const stalls = await witness.stalls();
  const stalledMs = Math.round(stalls.reduce((sum, { fromMs, toMs }) => sum + toMs - fromMs, 0));
  return { replacementMs, longestPutMs, seriesMs, failures, stalledMs };
}

function assertAtMost(what: string, ms: number, limitMs: number): void {
  assert.ok(ms <= limitMs, `${what} took ${ms} ms, and the limit is ${limitMs} ms`);
}

function assertProgress({ failures, seriesMs, stalledMs }: Outage, referenceMs: number): void {
  if (failures.length > 0 && stalledMs >= timeoutStallMs)
    return skipped(`one check, because the machine has stalled for ${stalledMs} ms`);
  assert.equal(failures, [], `writes have failed: ${failures[0]}`);
  const limitMs = series.factor * referenceMs + series.extraMs + stalledMs;
  assertAtMost("the writes after the replacement", seriesMs.replaced, limitMs);
  assertAtMost("the writes after the return", seriesMs.returned, limitMs);
}

function outageScenario(name: string, fault: LeaderFault, check: (outage: Outage) => void): void {
  scenario(name, async (scope) => {
    if (process.platform !== "linux") return skipped("slow syncs need Linux");
    if (spawnSync("cc", ["--version"]).status !== 0) return lacksProgram("cc");
    const outage = await measureOutage(scope, fault);
    console.log(`${name}: ${JSON.stringify(outage)}`);
    check(outage);
  });
}

let control: Outage | undefined;

outageScenario(
  "a killed leader fails no call, and writes regain their pace",
  (leader) => leader.kill(),
  (outage) => {
    control = outage;
    assertProgress(outage, outage.seriesMs.healthy);
  },
);

/** Sends many lists at once while the node leads, so that each turn of its loop takes several ticks. */
async function keepBusy(leader: ClusterNode): Promise<void> {
  const kv = connect(`127.0.0.1:${leader.httpPort}`);
  await Promise.all(Array.from({ length: 1_000 }, (_, at) => kv.put(`busy/${at}`, "")));
  kv.close();
  const url = `http://127.0.0.1:${leader.httpPort}/v1/kv?prefix=busy/&limit=1000`;
  assert.is((await fetch(url)).status, 200);
  let isLeading = true;
  const list = async (): Promise<void> => {
    await (await fetch(url)).arrayBuffer();
    if (isLeading) return list();
  };
  const hasResigned = async (): Promise<boolean> => (await leader.status()).role !== "leader";
  void Promise.allSettled([
    until("the leader resigns", electionMs, hasResigned).finally(() => (isLeading = false)),
    ...Array.from({ length: 256 }, list),
  ]);
}

const sickLeaders: Record<string, LeaderFault> = {
  "an idle leader whose sync hangs": (_, syncs) => syncs.take(3_600_000),
  "a busy leader whose sync hangs": async (leader, syncs) => {
    await keepBusy(leader);
    syncs.take(3_600_000);
  },
  "a leader whose syncs take 700 ms": (_, syncs) => syncs.take(700),
  "a frozen leader": freeze,
};

for (const [name, fault] of Object.entries(sickLeaders)) {
  outageScenario(`${name} costs little more than a killed leader`, fault, (outage) => {
    assert.ok(control, "the control has no result");
    const { replacementMs, longestPutMs, stalledMs } = outage;
    assertProgress(outage, Math.max(control.seriesMs.replaced, control.seriesMs.returned));
    assertAtMost(
      "the replacement",
      replacementMs,
      control.replacementMs + extraReplacementMs + stalledMs,
    );
    assertAtMost("the longest put", longestPutMs, control.longestPutMs + extraPutMs + stalledMs);
  });
}

test.run();
