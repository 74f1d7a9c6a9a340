/**
 * The data of each release gets the features of 2.0.0 at the same index on all replicas: with a node that returns later, and after a
 * restore. A standby serves reads without these features.
 */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { builtInPorts, Cluster, type ClusterNode, formationMs } from "../e2e/cluster.ts";
import { keyspacesAt, outcomeAt, shardStatusAt } from "../e2e/keyspaces.ts";
import { type Scope, scopedTest } from "../e2e/scope.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { skipped } from "../harness/skipped.ts";
import { allKinds, assertChanges, assertReads } from "./stored-2b670db5.ts";
import { assertFlowChanges, assertFlowReads } from "./stored-4fffa1e9.ts";
import { backupRevision } from "./stored-5eab9d2.ts";
import { assertSplitChanges, assertSplitReads } from "./stored-b7abc4ed.ts";
import { assertRecordChanges, assertRecordReads } from "./stored-be4df904.ts";
import { assertKeyspaceChanges, assertKeyspaceReads, keyspaceSamples } from "./stored-keyspaces.ts";
import { assertValues } from "./stored-samples.ts";
import {
  assertRows,
  assertSessions,
  claimBuiltInPorts,
  portsInUse,
  unpackStored,
} from "./stored-scene.ts";

interface Sample {
  readonly release: string;
  /** Default: `kv-data`. */
  readonly folder?: string;
  readonly backup?: string;
  readonly token?: string;
  readonly flags?: readonly string[];
  /** `hasLater`: the data has the rows that were written after the backup. */
  readonly reads: (node: ClusterNode, hasLater: boolean) => Promise<void>;
  readonly changes: (node: ClusterNode) => Promise<void>;
}

const samples: readonly Sample[] = [
  {
    release: "5eab9d2",
    backup: "backup.sqlite",
    reads: (node, hasLater) => assertRows(node, hasLater ? Infinity : backupRevision),
    changes: assertSessions,
  },
  {
    release: "2b670db5",
    backup: "backup.sqlite",
    token: allKinds.tokens.ops,
    reads: assertReads,
    changes: assertChanges,
  },
  ...keyspaceSamples.map(([release, sample]): Sample => ({
    release,
    backup: "backup.tar",
    token: sample.tokens.ops,
    flags: sample.nodeFlags,
    reads: (node, hasLater) => assertKeyspaceReads(node, sample, { hasLater, isLocal: false }),
    changes: (node) => assertKeyspaceChanges(node, sample),
  })),
  {
    release: "b7abc4ed",
    backup: "backup.tar",
    // The later rows are read while the third node is down.
    reads: (node, hasLater) => assertSplitReads(node, { hasLater, lacksMember: hasLater }),
    changes: assertSplitChanges,
  },
  {
    release: "4fffa1e9",
    backup: "backup.tar",
    reads: (node, hasLater) => assertFlowReads(node, { hasLater }),
    changes: assertFlowChanges,
  },
  {
    release: "be4df904",
    folder: "held",
    reads: (node) => assertRecordReads(node, "held"),
    changes: (node) => assertRecordChanges(node, "held"),
  },
];

/** The newest of the features that every cluster of this version has. */
const newest = "job-records";

/** The status of each replica of the node. In the samples, every node has every shard. */
async function replicasOf(node: ClusterNode) {
  const all = [{ name: "default", shardCount: 1 }, ...(await keyspacesAt(node))];
  const states = await Promise.all(
    all.flatMap(({ name, shardCount: length = 1 }) =>
      Array.from({ length }, (_, shard) => shardStatusAt(node, name, shard)),
    ),
  );
  for (const { nodeId } of states) assert.is(nodeId, node.id);
  return states;
}

/** Waits until the node has that feature, and has applied its whole log, in all shards. */
async function untilBaseline(node: ClusterNode): Promise<void> {
  await until(`all shards of node ${node.id} have ${newest}`, formationMs, async () =>
    (await replicasOf(node)).every(
      ({ features, leaderId, appliedIndex, lastLogIndex }) =>
        features?.includes(newest) && leaderId !== null && appliedIndex === lastLogIndex,
    ),
  );
}

async function assertEqualHashes({ nodes }: Cluster): Promise<void> {
  const states = await until("the replicas are at the same indexes", formationMs, async () => {
    const asked = await Promise.all(nodes.map(replicasOf));
    const indexes = asked.map((shards) => shards.map(({ appliedIndex }) => appliedIndex).join());
    return new Set(indexes).size === 1 && asked;
  });
  const [first, ...others] = states.map((shards) => shards.map(({ stateHash }) => stateHash));
  for (const hashes of others) assert.equal(hashes, first);
}

/** A job with a group and a stream need features that the releases lack. */
async function assertTakesWrites({ token }: Cluster, node: ClusterNode, keyspace = "default") {
  using kv = connect(urlOfNode(node), {
    keyspace,
    timeout: loadTimeoutMs,
    ...(token && { token }),
  });
  const jobs = kv.jobs("{upgraded}");
  await jobs.add("new", { group: "g" });
  const job = await jobs.take();
  assert.equal([job?.text(), job?.group], ["new", "g"]);
  await kv.stream("{upgraded}").append("new");
}

async function mustRun(scope: Scope, cluster: Cluster, line: string): Promise<string> {
  const said = await outcomeAt(scope, cluster, line);
  assert.match(said, /^0 /, said);
  return said;
}

for (const sample of samples) {
  const { release, folder = "kv-data", backup, token = null, flags = [], reads, changes } = sample;
  scopedTest(`two nodes of ${release} take writes, and the third catches up`, async (scope) => {
    if (!(await claimBuiltInPorts(scope))) return skipped(portsInUse);
    const cluster = await Cluster.prepare(scope, { ports: builtInPorts, flags });
    cluster.dataDirectory = join(unpackStored(scope, release), folder);
    cluster.token = token;
    const checked = await mustRun(scope, cluster, `check --data-dir ${cluster.dataDirectory}`);
    for (const id of [1, 3]) {
      const position = new RegExp(`node-${id}: .* applied (\\d+), log \\d+ to (\\d+)`);
      const [, applied, last] = position.exec(checked) ?? [];
      assert.ok(Number(applied) < Number(last), `node ${id} has unapplied entries: ${checked}`);
    }

    for (const id of [1, 2]) cluster.node(id).start();
    for (const node of cluster.running) {
      await untilBaseline(node);
      await reads(node, true);
    }
    await changes(cluster.node(2));
    await assertTakesWrites(cluster, cluster.node(2));

    cluster.startAll();
    await cluster.whole();
    await untilBaseline(cluster.node(3));
    await assertEqualHashes(cluster);
  });

  if (backup === undefined) continue;
  scopedTest(`three nodes from a backup of ${release} take writes, and agree`, async (scope) => {
    const cluster = await Cluster.prepare(scope);
    const file = join(unpackStored(scope, release), backup);
    const target = `--data-dir ${cluster.dataDirectory} --cluster ${cluster.spec}`;
    await mustRun(scope, cluster, `restore ${file} ${target} --keep-ttls --keep-tokens`);
    cluster.token = token;
    cluster.startAll();
    await cluster.whole();
    await untilBaseline(cluster.node(2));
    await reads(cluster.node(2), false);
    await assertTakesWrites(cluster, cluster.node(2));
    await assertEqualHashes(cluster);
  });
}

scopedTest("shards that are restored from a backup of 1cac0c90 take writes", async (scope) => {
  const cluster = await Cluster.start(scope);
  const file = join(unpackStored(scope, "1cac0c90"), "backup.tar");
  await mustRun(scope, cluster, `keyspace restore shop --file ${file} --keep-ttls`);
  await assertTakesWrites(cluster, cluster.node(2), "shop");
  await untilBaseline(cluster.node(2));
  await assertEqualHashes(cluster);
});

const standbys = [
  ["2b670db5", { ...allKinds, keyspaces: { default: allKinds }, nodeFlags: [] }],
  ...keyspaceSamples,
] as const;

for (const [release, { nodeFlags, keyspaces }] of standbys) {
  scopedTest(`the standby of ${release} serves reads without its source`, async (scope) => {
    if (!(await claimBuiltInPorts(scope))) return skipped(portsInUse);
    // Without its source, a standby cannot tell whether a token is still valid, so the reads have no token.
    const far = await Cluster.prepare(scope, { size: 1, flags: [...nodeFlags, "--open"] });
    far.dataDirectory = join(unpackStored(scope, release), "standby");
    const standby = far.node(1);
    standby.start();
    const filler = release === "1cac0c90" ? "0123456789" : "x";
    for (const keyspace of Object.values(keyspaces))
      await assertValues(standby, keyspace, { hasLater: false, filler });
    assert.not((await standby.status()).features?.includes(newest));
  });
}

test.run();
