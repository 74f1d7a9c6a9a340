/** The files and messages of a replica with the revisions of shard 63, which are close to 2^53. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { revisionsOfShard } from "../../../client/wire/shard-key.ts";
import { must } from "../../../server/base/assert.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";

scenario(
  "rows, leases and requests survive a snapshot, and with the history a restart",
  async (scope) => {
    const nodes = await keyspaceNodes(scope);
    const startIndex = 63.75 * revisionsOfShard;
    await nodes.create({ name: "high", on: [1, 2, 3], startIndex });
    const ask = (node: number, request: string, question = {}) =>
      nodes.ask(node, request.replace(" ", " /keyspaces/high/shards/0"), question);
    const replicaOf = (id: number) => nodes.serverOf(id).shards.replicas.serving(1)?.replica;
    await nodes.nodeOf(3).stop();

    const kv = nodes.nodeOf(1).kv.keyspace("high");
    const lease = await kv.lease("60s");
    const { revision } = await kv.put("k", "old", { lease: lease.id });
    const once = { headers: { "Idempotency-Key": "i" } };
    const counted = (await ask(1, "POST /v1/kv/n?op=incr", once)).text;
    // The log drops only whole segments.
    for (let at = 0; at < 6; at++) await kv.put("large", new Uint8Array(1 << 20));
    const last = (await kv.put("last", "v", { ttl: "60s" })).revision;
    assert.ok(revision > startIndex);
    for (const id of [1, 2]) {
      await until(
        "the write is applied",
        settleMs,
        () => (replicaOf(id)?.appliedIndex ?? 0) >= last,
      );
      await until("the log keeps nothing for node 3", settleMs, async () => {
        const compacted = await ask(id, "POST /v1/compact", {
          headers: { "Content-Type": "application/json" },
          body: JSON.stringify({ revision }),
        });
        return Number(compacted.json()["firstLogIndex"]) > revision;
      });
    }

    const applied = (index: number) =>
      until("node 3 has the data", settleMs, () => (replicaOf(3)?.appliedIndex ?? 0) >= index);
    await nodes.startAgain(3);
    await applied(last);
    // The history of node 3 begins after the snapshot.
    const newest = (await kv.put("k", "new", { lease: lease.id })).revision;
    const assertKept = async (): Promise<void> => {
      await applied(newest);
      const { store } = must(nodes.serverOf(3).shards.replicas.serving(1), "the replica serves");
      const textAt = async (options: { revision?: number }) => {
        const answer = await store.get("k", { level: "local", ...options });
        return answer.ok && answer.row ? Buffer.from(answer.row.value).toString() : answer;
      };
      assert.equal([await textAt({ revision: newest - 1 }), await textAt({})], ["old", "new"]);
      assert.is(store.leaseContent(lease.id).count, 1);
      assert.is((await ask(3, "POST /v1/kv/n?op=incr", once)).text, counted);
    };
    await assertKept();
    await nodes.nodeOf(3).stop();
    await nodes.startAgain(3);
    await assertKept();
    await lease.end();
    assert.is((await ask(3, "GET /v1/kv/k")).status, 404);
  },
);

test.run();
