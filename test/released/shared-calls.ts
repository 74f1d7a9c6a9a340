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
