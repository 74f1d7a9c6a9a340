/** The warning and the metrics about idempotency keys that fill a quota. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt, outcomeAt } from "./keyspaces.ts";
import { scenario } from "./scope.ts";

scenario("kv health warns before idempotency keys fill a quota", async (scope) => {
  const cluster = await Cluster.start(scope, { size: 1 });
  const node = cluster.node(1);
  const write = (path: string, prefix: string) =>
    Promise.all(
      Array.from({ length: 50 }, async (_, at) => {
        const headers = { "Idempotency-Key": `${prefix}${at}` };
        const answer = await node.ask("PUT", `${path}/v1/kv/counted`, { headers, body: "v" });
        assert.ok(answer.status <= 201, answer.text);
      }),
    );
  await createKeyspaceAt(node, { name: "mail", replicas: 1, maxBytes: 2_000_000 });
  await write("/keyspaces/mail", "kv-10m-");
  assert.not.match(await outcomeAt(scope, cluster, "health"), "keyspace mail");
  await Promise.all([write("/keyspaces/mail", "day-"), write("", "day-")]);
  assert.match(
    await outcomeAt(scope, cluster, "health"),
    /^0 .*is ready.*\nwarning: keyspace mail: idempotency keys arrive at .* the quota has/s,
  );
  const { text } = await node.ask("GET", "/metrics");
  assert.match(text, /^kv_idempotency_growth_bytes \d{7}/m);
  assert.match(text, /^kv_shard_idempotency_growth_bytes\{keyspace="mail",shard="0"\} \d{7}$/m);
  assert.match(text, /^kv_shard_idempotency_bytes\{keyspace="mail",shard="0"\} \d{5}$/m);
});

test.run();
