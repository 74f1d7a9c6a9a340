/** Calls that share requests, on a cluster that is upgraded node by node. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client } from "../../client/client.ts";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { whyNoHistory } from "./history.ts";
import { replaceNode, startReleased } from "./upgrade.ts";

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

/** Makes calls of each kind at once, and checks their results. */
async function assertServed(kv: Client, name: string): Promise<void> {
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

scenario(
  "calls go alone while the cluster has an older node, and together after its upgrade",
  async (scope) => {
    const released = await startReleased(scope, "2b670db5");
    if (released === null) return skipped(String(whyNoHistory("2b670db5")));
    const { cluster, modules } = released;
    const addressOf = (id: number): string => `127.0.0.1:${cluster.node(id).httpPort}`;
    /** The statuses of the requests to `/v1/batch/calls` of a new client of this node. */
    const statusesAt = async (id: number, name: string): Promise<unknown[]> => {
      const statuses: unknown[] = [];
      using kv = connect(addressOf(id), {
        discover: false,
        onRequest: ({ url, status }) => void (url.endsWith("/calls") && statuses.push(status)),
      });
      await assertServed(kv, name);
      assert.is((await kv.get(`${name}/hot`))?.text(), "9");
      return statuses;
    };
    await replaceNode(cluster, 1, "executable");
    assert.equal(
      [await statusesAt(1, "new node"), await statusesAt(2, "old node")],
      [[501], [404]],
    );
    for (const id of [2, 3]) await replaceNode(cluster, id, "executable");
    using kv = connect(addressOf(1));
    await until("the feature is in force", 10_000, async () => {
      const { bytes } = await kv.request({ method: "GET", path: "/v1/status" });
      const { features = [] } = JSON.parse(Buffer.from(bytes).toString()) as {
        features?: string[];
      };
      return features.includes("batches");
    });
    assert.equal(await statusesAt(2, "upgraded"), [200, 200]);
    using older = modules[0]?.connect(addressOf(3)) as unknown as Client;
    await assertServed(older, "released client");
  },
);

test.run();
