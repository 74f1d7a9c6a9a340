/** The memory and the places of many readers of streams, with default limits. */

import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLimits } from "../../../../../server/limits.ts";
import { memoryMb } from "../../../../bench/cluster.ts";
import { Cluster, type ClusterNode } from "../../../../e2e/cluster.ts";
import { scopedTest, type Scope } from "../../../../e2e/scope.ts";
import { throughout, until } from "../../../../e2e/wait.ts";
import { asText, metricAt, sendJson, urlAt, waitMs } from "./scene.ts";

const path = "/v1/stream/s";

function request(scope: Scope, { httpPort }: ClusterNode, target: string): Socket {
  const socket = connect(httpPort, "127.0.0.1").on("error", () => {});
  scope.onEnd(() => void socket.destroy());
  socket.write(`GET ${target} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`);
  return socket;
}

const nextText = async (socket: Socket): Promise<string> => String(await once(socket, "data"));
const peakMb = ({ process }: ClusterNode): number => memoryMb(process.pid).most;

scopedTest(
  "5,000 readers take at most 350 MB, and further ones leave places to locks",
  async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1 });
    const node = cluster.node(1);
    const admin = { name: "admin", rights: { admin: true } };
    await node.ask("PUT", path, asText(""));
    const reached = new Set<Socket>();
    const follow = async (): Promise<string> => {
      const socket = request(scope, node, `${path}?offset=now&live=sse`);
      socket.on("data", (bytes) => String(bytes).includes("data:hello") && reached.add(socket));
      return (await nextText(socket)).slice(9, 12);
    };
    const followUpTo = async (count: number): Promise<void> => {
      for (let open = await metricAt(node, "kv_watchers"); open < count; open += 100) {
        const statuses = await Promise.all(Array.from({ length: 100 }, follow));
        assert.equal([...new Set(statuses)], ["200"]);
      }
    };
    await followUpTo(5_000);
    await node.ask("POST", path, asText("hello"));
    await until("all have the message", waitMs, () => reached.size === 5_000);
    console.log(`5,000 readers: ${Math.round(peakMb(node))} MB`);
    assert.ok(peakMb(node) <= 350);
    await followUpTo(0.8 * defaultLimits.watchersMax);
    assert.is(await follow(), "429");
    const { token } = await sendJson(node, "POST /v1/locks/a", { ttl: "1s" });
    const next = await sendJson(node, "POST /v1/locks/a", { ttl: "1m", wait: "20s" });
    assert.ok(Number(next["token"]) > Number(token));
    assert.match(await nextText(request(scope, node, "/v1/watch")), /^HTTP\/1.1 200/);
    // The first token ends all readers without one.
    cluster.token = String((await sendJson(node, "POST /v1/tokens", admin))["token"]);
    await until("no watchers", waitMs, async () => (await metricAt(node, "kv_watchers")) === 0);
  },
);

scopedTest("1,000 stalled readers stay within the memory for responses", async (scope) => {
  const node = (await Cluster.start(scope, { size: 1 })).node(1);
  const large = asText("x".repeat(1_000_000));
  await node.ask("PUT", path, large);
  for (let count = 0; count < 10; count++) await node.ask("POST", path, large);
  const queries = ["offset=-1&live=sse", "offset=now&live=sse", "offset=now&live=long-poll", ""];
  // With HTTP/1.1, the kernel would take megabytes for each reader. The window of HTTP/2 leaves them with the node.
  for (const query of queries) {
    const session = connectHttp2(urlAt(node, "")).on("error", () => {});
    scope.onEnd(() => session.destroy());
    for (let count = 0; count < 1_000 / queries.length; count++)
      session.request({ ":path": `${path}?${query}` }).on("error", () => {});
  }
  const seen = { appends: 0, mostBytes: 0 };
  await throughout(10_000, async () => {
    if (seen.appends++ < 20) assert.is((await node.ask("POST", path, large)).status, 204);
    seen.mostBytes = Math.max(seen.mostBytes, await metricAt(node, "kv_response_bytes"));
  });
  console.log(`${seen.mostBytes >> 20} MiB of responses, ${Math.round(peakMb(node))} MB in all`);
  assert.ok(seen.mostBytes > 16 << 20 && seen.mostBytes <= defaultLimits.responseBytesMax);
  assert.ok(peakMb(node) <= 600);
});

test.run();
