/** Calls that share requests if the cluster can take them together. */

import * as assert from "uvu/assert";
import { connect, type Client } from "../../client/client.ts";
import type { ClusterNode } from "../e2e/cluster.ts";

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

/** Makes calls of each kind at once, and checks their results. */
export async function assertServed(kv: Client, name: string): Promise<void> {
  const puts = times(10, (at) => kv.put(`${name}/hot`, `${at}`));
  const counts = times(10, () => kv.incr(`${name}/count`));
  const firsts = times(2, () =>
    kv.put(`${name}/first`, "v", { ifNoneMatch: "*", ttl: "1h" }).then(
      () => "written",
      (error: { code: string }) => error.code,
    ),
  );
  const local = times(2, (at) => kv.get(`${name}/nobody ${at}`, { level: "local" }));
  assert.is(new Set((await Promise.all(puts)).map(({ revision }) => revision)).size, 10);
  assert.is(new Set((await Promise.all(counts)).map(({ value }) => value)).size, 10);
  assert.equal((await Promise.all(firsts)).toSorted(), ["condition_failed", "written"]);
  assert.equal(await Promise.all(local), [undefined, undefined]);
  assert.is((await kv.get(`${name}/count`))?.text(), "10");
  const keys = times(3, (at) => `${name}/${at}`);
  const each = <T>(call: (key: string) => Promise<T>): Promise<T[]> => Promise.all(keys.map(call));
  const countOnce = (key: string) => kv.incr(key, 1, { idempotencyKey: key });
  assert.equal(await each(countOnce), await each(countOnce));
  await each((key) => kv.update(key, (entry) => `${entry?.text()}2`));
  const found = await each((key) => kv.txn().do({ op: "get", key }).commit());
  const taken = await each((key) => kv.getAndDelete(key));
  assert.equal(
    [...found.map(({ results }) => results[0].entry), ...taken].map((entry) => entry?.text()),
    Array(6).fill("12"),
  );
}

/** Whatever the versions of the nodes, calls with options have revisions of their own, and calls on one key keep their order. */
async function assertOwnRevisions(kv: Client, name: string): Promise<void> {
  const written = await Promise.all([
    ...times(4, (at) => kv.put(`${name}/ticket ${at}`, "", { ifNoneMatch: "*" })),
    ...times(4, (at) => kv.incr(`${name}/counter ${at}`)),
    ...times(4, () => kv.jobs(`${name}/jobs`).add("")),
  ]);
  const revisions = written.map(({ revision }) => revision);
  // Jobs may share a revision with each other, but not with a key.
  assert.is(new Set(revisions).size, 8 + new Set(revisions.slice(8)).size);
  const key = `${name}/in turn`;
  const found = await Promise.all(times(5, () => Promise.all([kv.incr(key), kv.get(key)])));
  assert.is(found.map(([, entry]) => entry?.text()).join(), "1,2,3,4,5");
}

/** Makes these calls with new clients of the node. Returns the statuses of `/v1/batch/calls` for calls that share revisions. */
export async function batchStatusesAt({ httpPort }: ClusterNode, name: string): Promise<unknown[]> {
  const statuses: unknown[] = [];
  using kv = connect(`127.0.0.1:${httpPort}`, {
    discover: false,
    sharedRevisions: true,
    onRequest: ({ url, status }) => void (url.endsWith("/calls") && statuses.push(status)),
  });
  await assertServed(kv, name);
  assert.is((await kv.get(`${name}/hot`))?.text(), "9");
  using byDefault = connect(`127.0.0.1:${httpPort}`, { discover: false });
  await assertOwnRevisions(byDefault, name);
  return statuses;
}
