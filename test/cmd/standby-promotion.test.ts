/** `kv standby promote` warns of messages between shards before it sends the promotion. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandLineOf } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import { scenario } from "../e2e/scope.ts";
import { standbyCommandMs } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";

const stream = {
  ...{ state: "connecting", source: "", problem: null, sourceRevision: 7, revision: 7 },
  ...{ lagEntries: 0, lagMs: null, receivedBytes: 0, copies: 0 },
};
const info = {
  ...{ ...stream, clusterId: "1", rateBytes: null },
  messageWarning: "messages between the shards of shop may be lost",
  shards: [0, 1].map((shard) => ({ ...stream, keyspace: "shop", shard })),
};

scenario("the warning is printed while the promotion has no response yet", async (scope) => {
  let promotion: { readonly url: string | undefined; respond(): void } | undefined;
  const server = createServer(({ method, url }, response) => {
    const send = (json: object) =>
      void response.setHeader("content-type", "application/json").end(JSON.stringify(json));
    if (method === "GET") send(info);
    else promotion = { url, respond: () => send({ clusterId: "2", revision: 7 }) };
  }).listen(0, "127.0.0.1");
  scope.onEnd(() => void server.close());
  await once(server, "listening");
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const words = ["standby", "promote", "--accept-missing", "--endpoints", endpoint];
  const command = [...commandLineOf("executable"), ...words];
  const child = new KvProcess(scope, { name: "kv standby promote", command });
  await until("it warns", standbyCommandMs, () => child.stderr.includes("the shards of shop"));
  const sent = await until("it promotes", standbyCommandMs, () => promotion);
  assert.match(sent.url ?? "", /^\/v1\/standby\/promote\?acceptMissing=?$/);
  sent.respond();
  assert.is((await child.endsWithin(standbyCommandMs)).code, 0);
  assert.match(child.stdout, /^this node is now cluster 2, [^\n]*\n$/);
});

test.run();
