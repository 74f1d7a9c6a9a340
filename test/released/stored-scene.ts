/** Unpacks the stored samples and starts their nodes. Also has the checks that directories and backups share. */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { builtInPorts, Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { root } from "../e2e/executable.ts";
import { claimPort, isFree } from "../e2e/ports.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { type ListedRow, stored, storedRows } from "./stored-5eab9d2.ts";

/** The row `years` was put with the longest time to live there is: ten years. */
const yearsMs = 10 * 365 * 86_400_000;
export const commandMs = 20_000;
/** Another test file can keep the built-in ports for this time. */
const otherFileMs = 120_000;

/** Returns a directory with the files that the release has stored. */
export function unpackStored(scope: Scope, release: string): string {
  const directory = scope.temporaryDirectory();
  const archive = join(root, `test/released/${release}.tgz`);
  const { status, stderr } = spawnSync("tar", ["-xzf", archive, "-C", directory], {
    encoding: "utf8",
  });
  assert.is(status, 0, stderr);
  return directory;
}

/** Waits until no other test uses the built-in ports, and claims them for the scope. False if another program uses them. */
export async function claimBuiltInPorts(scope: Scope): Promise<boolean> {
  scope.onEnd(
    await until("no other test uses the built-in ports", otherFileMs, () =>
      claimPort(builtInPorts[0]),
    ),
  );
  for (const port of builtInPorts) if (port !== 0 && !(await isFree(port))) return false;
  return true;
}

interface StoredOptions {
  readonly token?: string | null;
  readonly flags?: readonly string[];
  /** The folder of the sample that has the nodes. */
  readonly folder?: string;
}

/** Starts the three stored nodes. Null if their ports are in use. */
export async function openStored(
  scope: Scope,
  directory: string,
  { token = null, flags = [], folder = "kv-data" }: StoredOptions = {},
): Promise<Cluster | null> {
  if (!(await claimBuiltInPorts(scope))) return null;
  const cluster = await Cluster.prepare(scope, { ports: builtInPorts, flags });
  cluster.dataDirectory = join(directory, folder);
  cluster.token = token;
  cluster.startAll();
  await cluster.whole();
  return cluster;
}

export const portsInUse =
  "the ports of the built-in cluster are in use, and the stored nodes need them";

/** Starts the stored standby, whose source has the built-in ports. It is ready when it has reached that source. */
export async function openStandby(
  scope: Scope,
  directory: string,
  { tokens, flags = [] }: { tokens: { ops: string; standby: string }; flags?: readonly string[] },
): Promise<ClusterNode> {
  const far = await Cluster.prepare(scope, { size: 1, flags });
  far.dataDirectory = join(directory, "standby");
  far.token = tokens.ops;
  const standby = far.node(1);
  standby.environment = { KV_TOKEN: tokens.standby };
  standby.start();
  return standby;
}

/** The node needs no repair, and has the stored features and the stored learner. */
export async function assertStoredStatus(
  node: ClusterNode,
  { features, members }: { features: readonly string[]; members: { "4": string } },
): Promise<void> {
  const status = await node.status();
  assert.is(status.mending, null, `node ${node.id}`);
  for (const feature of features) assert.ok(status.features?.includes(feature), feature);
  assert.is(status.members.find(({ id }) => id === 4)?.role, members["4"]);
}

export async function json(node: ClusterNode, path: string): Promise<Record<string, unknown>> {
  const answer = await node.ask("GET", path);
  assert.is(answer.status, 200, `${path}: ${answer.text}`);
  return answer.json();
}

/** Compares all rows of a node with those that were stored up to `revision`. */
export async function assertRows(node: ClusterNode, revision = Infinity): Promise<void> {
  const expected = storedRows();
  for (const [key, row] of expected) if (row.revision > revision) expected.delete(key);
  const { rows } = (await json(node, "/v1/kv?limit=1000")) as unknown as { rows: ListedRow[] };
  for (const { ttlMs, ...row } of rows) {
    assert.equal(row, expected.get(row.key), `${row.key} on node ${node.id}`);
    expected.delete(row.key);
    const isMortal = row.key === "years";
    assert.is(ttlMs !== undefined, isMortal, `time to live of ${row.key}`);
    if (isMortal) assert.ok(Number(ttlMs) > 0.99 * yearsMs && Number(ttlMs) <= yearsMs);
  }
  assert.equal([...expected.keys()], [], `missing on node ${node.id}`);
  for (const key of stored.absent) assert.is((await node.get(key)).status, 404);
}

/** Leases, locks, elections, and the answer that an idempotency key remembers. */
export async function assertSessions(node: ClusterNode): Promise<void> {
  const { lease, lock, election, idempotent } = stored;
  const { remainingMs } = await json(node, `/v1/leases/${lease}`);
  assert.ok(Number(remainingMs) > 0, `lease ${lease}`);
  const held = await json(node, `/v1/locks/${lock.name}`);
  assert.equal(held["holder"], { token: lock.token, lease: lock.token });
  const { leader } = await json(node, `/v1/elections/${election.name}`);
  assert.equal(leader, { value: election.value, token: election.token });
  const [method = "", path = ""] = idempotent.request.split(" ");
  const again = await node.ask(method, path, { headers: { "Idempotency-Key": idempotent.key } });
  assert.is(again.json()["value"], idempotent.value, again.text);
}
