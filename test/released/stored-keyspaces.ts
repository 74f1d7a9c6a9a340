/**
 * Checks the content of the samples from `1cac0c90.tgz` on: the data directories of three nodes and of their standby, a backup and an
 * export of each keyspace, with shards, a history, and the alarms and messages of a service. `about` in the JSON file of each
 * release explains its files. The tokens open nothing but these files.
 */

import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { type ClusterNode, formationMs } from "../e2e/cluster.ts";
import { root } from "../e2e/executable.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import withKeyspaces from "./1cac0c90.json" with { type: "json" };
import withDates from "./27f6b16c.json" with { type: "json" };
import withArchive from "./4ab1c1f5.json" with { type: "json" };
import withSpool from "./6755b4cf.json" with { type: "json" };
import { serviceProgram } from "./service-program.ts";
import { assertRequests, assertValues } from "./stored-samples.ts";

export const keyspaceSamples = [
  ["1cac0c90", withKeyspaces],
  ["4ab1c1f5", withArchive],
  ["6755b4cf", withSpool],
  ["27f6b16c", withDates],
] as const;

export type KeyspaceSample = (typeof keyspaceSamples)[number][1];

/** A standby leaves these reads to its source: locks, elections, jobs, Deno KV, self-repair, and whether a keyspace exists. */
const ofSource =
  /\/v1\/(?:locks|elections|jobs|keyspaces)\/|\/v1\/repair$|\/v2\/|^\/keyspaces\/scratch\//;

/** Values, revisions, quotas, tokens, series, jobs and Deno KV of all keyspaces. A standby needs `isLocal`. */
export async function assertKeyspaceReads(
  node: ClusterNode,
  { commit, keyspaces, reads, tokens }: KeyspaceSample,
  { hasLater, isLocal }: { readonly hasLater: boolean; readonly isLocal: boolean },
): Promise<void> {
  const filler = commit === "1cac0c90" ? "0123456789" : "x";
  for (const keyspace of Object.values(keyspaces))
    await assertValues(node, keyspace, { hasLater, filler });
  const served = reads.filter(({ path }) => !isLocal || !ofSource.test(path));
  await assertRequests(node, served, { tokens, isLocal });
}

/** The keys whose date has passed since they were stored are missing. */
export async function assertPassedKeysMissing(
  node: ClusterNode,
  sample: KeyspaceSample,
): Promise<void> {
  if (!("passed" in sample)) return;
  const requests = Object.entries(sample.keyspaces).flatMap(([name, { path }]) =>
    Object.keys(sample.passed.rows).map((key) => ({
      what: `${name}: ${key} is past its date`,
      path: `${path}/v1/kv/${key}`,
      status: 404,
    })),
  );
  await assertRequests(node, requests, { tokens: sample.tokens });
}

/** Versions, reads at a revision, and watches from the past. Only the data directories of the nodes have them. */
export async function assertStoredHistory(
  node: ClusterNode,
  { history, tokens }: KeyspaceSample,
): Promise<void> {
  const counting = history.filter(({ what }) => what === "number of keys, from key-count");
  await assertRequests(
    node,
    history.filter((each) => !counting.includes(each)),
    { tokens },
  );
  if (counting.length === 0) return;
  // The stored number includes the keys of jobs, which the migration removes.
  const headers = { authorization: `Bearer ${tokens.ops}` };
  await until("the stored number of keys follows the migration", 60_000, async () => {
    const { count } = (await node.ask("GET", "/v1/kv?count=true", { headers })).json();
    const { text } = await node.ask("GET", "/metrics", { headers });
    return text.includes(`\nkv_keys ${String(count)}\n`);
  });
}

/** Remembered responses, leases, locks, jobs and series. These requests change the data, so they work once. */
export async function assertKeyspaceChanges(
  node: ClusterNode,
  { changes, tokens }: KeyspaceSample,
): Promise<void> {
  await assertRequests(node, changes, { tokens });
}

/** The entries from the moment before the nodes were killed. These requests change the data, so they work once. */
export async function assertLaterChanges(node: ClusterNode, sample: KeyspaceSample): Promise<void> {
  if ("laterChanges" in sample)
    await assertRequests(node, sample.laterChanges, { tokens: sample.tokens });
}

/** The jobs, schedules and settings of queues that an import of the exports must have. */
export async function assertImportedQueues(
  node: ClusterNode,
  { reads, changes }: KeyspaceSample,
): Promise<void> {
  const requests = [...reads, ...changes].filter((each) => "imported" in each);
  await assertRequests(
    node,
    requests.map((each) => ({ ...each, token: null })),
    { tokens: {} },
  );
}

/** The client library decodes the stored alarms, messages and deletions. */
export async function assertPendingCalls(
  { httpPort }: ClusterNode,
  { pendingCalls, tokens }: KeyspaceSample,
): Promise<void> {
  using kv = connect(`127.0.0.1:${httpPort}`, { token: tokens.ops, discover: false });
  for (const [keyspace, objects] of Object.entries(pendingCalls)) {
    for (const [id, expected] of Object.entries(objects)) {
      const found = await Array.fromAsync(kv.keyspace(keyspace).objects("account").pending(id));
      assert.equal(found, expected, `the calls of ${id} in ${keyspace}`);
    }
  }
}

/** Restarts the node as the stored service, once for each keyspace with objects. The calls that are due must run. */
export async function assertStoredService(
  scope: Scope,
  node: ClusterNode,
  { service, tokens }: KeyspaceSample,
): Promise<void> {
  node.program = serviceProgram(scope, service.program.join("\n"), root);
  for (const [keyspace, steps] of Object.entries(service.steps)) {
    // This program does not handle SIGTERM.
    await node.kill();
    node.environment = { OBJECTS_IN: keyspace };
    node.start();
    await until("the service is ready", formationMs, () => node.isReady());
    await assertRequests(node, steps, { tokens });
  }
}
