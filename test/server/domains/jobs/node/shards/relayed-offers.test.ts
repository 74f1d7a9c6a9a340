/** Offers on a shard, through a node without a replica. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../../../../../e2e/scope.ts";
import { until } from "../../../../../e2e/wait.ts";
import { keyspaceNodes, settleMs } from "../../../../../node/shards/keyspace-nodes.ts";

scenario("a relayed offer is accepted on any node, or returns with its attempt", async (scope) => {
  const nodes = await keyspaceNodes(scope);
  await nodes.create({ name: "wide", on: [[1], [1]] });
  const jobs = nodes.nodeOf(1).kv.keyspace("wide").jobs("{mail}");
  const offer = async (id: number, key: string, more = {}) => {
    const headers = { "content-type": "application/json", "idempotency-key": key, ...more };
    const path = "POST /keyspaces/wide/v1/jobs/%7Bmail%7D/offer";
    return (await nodes.ask(id, path, { headers, body: "{}" })).json();
  };
  const offerNewJob = async (key: string): Promise<void> => {
    const waiting = offer(2, key, { "kv-wait": "60s" });
    await until("the worker waits", settleMs, async () =>
      /^kv_watchers\S* 1$/m.test((await nodes.ask(1, "GET /metrics")).text),
    );
    await jobs.add(key);
    assert.equal(await waiting, { isDue: true, offered: true });
  };

  await offerNewJob("ignored");
  const returned = await jobs.take({ wait: settleMs });
  assert.equal([returned?.text(), returned?.attempt], ["ignored", 1]);
  await returned?.finish();
  assert.equal((await offer(2, "ignored"))["jobs"], []);

  await offerNewJob("accepted");
  // On a slow machine, the job may have returned. It must be in exactly one place.
  const accepted = (await offer(3, "accepted"))["jobs"] as { readonly attempt: number }[];
  const other = await jobs.take({ wait: accepted.length === 0 ? settleMs : 0 });
  assert.equal(
    [...accepted, ...(other ? [other] : [])].map(({ attempt }) => attempt),
    [1],
  );
});

test.run();
