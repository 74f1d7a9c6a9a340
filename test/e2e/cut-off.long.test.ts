/** Clients that disconnect at any moment, from every kind of answer, on every runtime: the nodes go on. */

import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Random } from "../raft/random.ts";
import { Cluster } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { pauseFor } from "./wait.ts";

const value = "x".repeat(100_000);

/** Method, target and body. Answers of all kinds: at once, after a wait, in pieces, and without an end. */
const requests: readonly (readonly [method: string, target: string, body?: string])[] = [
  ["GET", "/"],
  ["GET", "/metrics"],
  ["GET", "/openapi.json"],
  ["GET", "/v1/status"],
  ["GET", "/v1/nodes"],
  ["PUT", "/v1/kv/large", value],
  ["GET", "/v1/kv/large"],
  ["GET", "/v1/kv/large?wait=5s"],
  ["GET", "/v1/kv?limit=10000"],
  ["GET", "/v1/kv?stream"],
  ["GET", "/v1/kv/many/:"],
  ["GET", "/v1/watch?prefix="],
  ["GET", "/v1/watch?prefix=&since=1"],
  ["GET", "/v1/backup"],
  ["GET", "/v1/log?after=1&term=1&name=far"],
  ["GET", "/v1/log/copy?name=far"],
  ["POST", "/v1/batch", '[["put","a",5],["put","b",3],["delete","c"]]\nhelloyes'],
  ["POST", "/v1/batch/read", '["a","large"]\n'],
  ["POST", "/v1/txn", '{"then":[{"op":"range","prefix":"many/"}]}'],
  ["POST", "/v1/locks/one", '{"ttl":"1s","wait":"5s"}'],
  ["POST", "/v1/elections/one", '{"ttl":"1s","wait":"5s","value":"me"}'],
  ["GET", "/v1/elections/one?watch"],
  ["POST", "/v1/jobs/mail", '{"value":"to Ada"}'],
  ["POST", "/v1/jobs/mail/take", '{"ttl":"1s","wait":"5s"}'],
  ["POST", "/v1/series", "visits 1\n"],
  ["GET", "/v1/series?name=visits"],
  ["POST", "/deno/main", '{"supportedVersions":[3]}'],
  ["GET", "/v1/trace/5"],
];

const cutsAtOnce = 8;

function headOf([method, target, body = ""]: (typeof requests)[number], port: number): string {
  const type = body.startsWith("{") ? "application/json" : "text/plain";
  const head = [`${method} ${target} HTTP/1.1`, `Host: 127.0.0.1:${port}`, `Content-Type: ${type}`];
  const accept = target.includes("stream") ? ["Accept: application/x-ndjson"] : [];
  return [...head, ...accept, `Content-Length: ${body.length}`, "", body].join("\r\n");
}

/** Sends a part of the request or all of it, and disconnects after `ms`. */
async function cut(port: number, text: string, { ms, isReset }: { ms: number; isReset: boolean }) {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => {});
  if (ms % 2 === 0) socket.resume();
  socket.write(text);
  await pauseFor(ms);
  if (isReset) socket.resetAndDestroy();
  else socket.destroy();
}

async function cutHttp2(port: number, { ms, isReset }: { ms: number; isReset: boolean }) {
  const session = connectHttp2(`http://127.0.0.1:${port}`);
  session.on("error", () => {});
  for (const [method, path, body] of requests) {
    const stream = session.request({ ":method": method, ":path": path });
    stream.on("error", () => {}).on("data", () => {});
    stream.end(body);
    if (isReset) stream.close(8);
  }
  await pauseFor(ms);
  session.destroy();
}

scenario("no client that disconnects ends a node", async (scope) => {
  const cluster = await Cluster.start(scope, { forms: ["executable", "deno", "node"] });
  for (let at = 0; at < 200; at++)
    await cluster.node(1).mustPut(`many/${at}`, value.slice(0, 5_000));
  const random = new Random(Number(process.env["KV_SEED"] ?? 1));
  const cycles = Number(process.env["KV_ROUNDS"] ?? 1);
  const cuts = Array.from({ length: cycles }, () => requests).flat();
  const work = async (): Promise<void> => {
    for (let request = cuts.pop(); request !== undefined; request = cuts.pop()) {
      for (const { httpPort } of cluster.nodes) {
        const text = headOf(request, httpPort);
        const end = random.below(4) === 0 ? random.below(text.length) : text.length;
        const how = { ms: random.below(2 ** random.below(7)), isReset: random.below(2) === 0 };
        await cut(httpPort, text.slice(0, end), how);
        if (random.below(8) === 0) await cutHttp2(httpPort, how);
      }
    }
  };
  await Promise.all(Array.from({ length: cutsAtOnce }, work));
  for (const node of cluster.nodes) {
    assert.ok(node.isRunning, `node ${node.id} on ${node.form} has ended: ${node.process.stderr}`);
    await node.mustPut("after", "x");
  }
  await cluster.assertSameState();
});

test.run();
