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

/** Makes these calls with a new client of the node. Returns the statuses of its requests to `/v1/batch/calls`. */
export async function batchStatusesAt({ httpPort }: ClusterNode, name: string): Promise<unknown[]> {
  const statuses: unknown[] = [];
  using kv = connect(`127.0.0.1:${httpPort}`, {
    discover: false,
    onRequest: ({ url, status }) => void (url.endsWith("/calls") && statuses.push(status)),
  });
  await assertServed(kv, name);
  assert.is((await kv.get(`${name}/hot`))?.text(), "9");
  return statuses;
}
