/** The protocol's own clients for TypeScript and Python write and read, also while the leader is killed. */

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../../server/base/assert.ts";
import { lacksProgram } from "../../../../harness/skipped.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { commandSucceeds } from "../../../../e2e/languages/scene.ts";
import { mustRun } from "../../../../e2e/package.ts";
import { scenario, scopedTest, shared } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";
import { missingPackage, packageOf } from "./packages.ts";
import { urlAt, waitMs } from "./scene.ts";

/** The parts of `@durable-streams/client` that the tests use. Its own types may be missing. */
interface ProtocolClient {
  readonly DurableStream: { create(options: object): Promise<Handle> };
  readonly IdempotentProducer: new (handle: Handle, id: string, options: object) => Producer;
  stream(options: object): Promise<{
    json(): Promise<unknown[]>;
    jsonStream(): AsyncIterable<unknown>;
  }>;
}

interface Handle {
  append(json: string): Promise<void>;
  close(): Promise<unknown>;
  delete(): Promise<void>;
}

interface Producer {
  append(json: string): void;
  close(): Promise<unknown>;
}

const missing = missingPackage("client");
const loadClient = async () =>
  (await import(pathToFileURL(join(packageOf("client"), "dist/index.js")).href)) as ProtocolClient;

const cluster = shared((scope) => Cluster.start(scope));
const contentType = "application/json";

/** Reads until the stream is closed, in both live modes. */
function followersOf(client: ProtocolClient, url: string) {
  const seen = { sse: [] as unknown[], "long-poll": [] as unknown[] };
  const follow = async ([live, messages]: [string, unknown[]]): Promise<void> => {
    const response = await client.stream({ url, live, offset: "-1" });
    for await (const message of response.jsonStream()) messages.push(message);
  };
  return { seen, ended: Promise.all(Object.entries(seen).map(follow)) };
}

scenario("the client for TypeScript writes at one node, and reads at another", async () => {
  if (missing !== null) return lacksProgram(missing);
  const client = await loadClient();
  const urlOf = (id: number): string => urlAt(cluster().node(id), "/v1/stream/typescript");
  const handle = await client.DurableStream.create({ url: urlOf(1), contentType, ttlSeconds: 60 });
  await handle.append('{"n":0}');
  assert.equal(await (await client.stream({ url: urlOf(2), live: false })).json(), [{ n: 0 }]);
  const { seen, ended } = followersOf(client, urlOf(3));
  await until("both have begun", waitMs, () => seen.sse.length + seen["long-poll"].length === 2);
  await handle.append('{"n":1}');
  await handle.close();
  await ended;
  const all = [{ n: 0 }, { n: 1 }];
  assert.equal(seen, { sse: all, "long-poll": all });
  await handle.delete();
});

scenario(
  "the default batches of the client for TypeScript are stored through a follower",
  async () => {
    if (missing !== null) return lacksProgram(missing);
    const client = await loadClient();
    const follower = must((await cluster().followers())[0], "there is a follower");
    const url = urlAt(follower, "/v1/stream/batches");
    const handle = await client.DurableStream.create({ url, contentType });
    const { seen, ended } = followersOf(client, url);
    const messages = Array.from({ length: 75_000 }, (_, at) => String(at).padEnd(98));
    const texts = messages.map((each) => JSON.stringify(each));
    await Promise.all(texts.slice(0, 15_000).map((each) => handle.append(each)));
    const errors: unknown[] = [];
    const onError = (error: unknown): number => errors.push(error);
    const producer = new client.IdempotentProducer(handle, "p", { onError });
    for (const each of texts.slice(15_000)) producer.append(each);
    await producer.close();
    await ended;
    assert.equal(errors, []);
    for (const each of Object.values(seen)) assert.ok(each.join() === messages.join());
    await cluster().assertSameState();
  },
);

scopedTest("the client for Python writes at one node, and reads at another", async (scope) => {
  if (
    !commandSucceeds("python3", "-c", "import ensurepip, sys; assert sys.version_info >= (3, 10)")
  )
    return lacksProgram("there is no Python 3.10 with venv; Debian has python3-venv");
  const directory = scope.temporaryDirectory();
  const run = (...command: string[]) => mustRun(scope, directory, command);
  const own = (name: string): string => join(import.meta.dirname, name);
  await run("python3", "-m", "venv", ".venv");
  await run(".venv/bin/pip", "install", "--quiet", "--no-compile", "-r", own("requirements.txt"));
  const urls = [1, 2].map((id) => urlAt(cluster().node(id), "/v1/stream/python"));
  const output = await run(".venv/bin/python", own("python-client.py"), ...urls);
  assert.is(output, "[{'n': 0}]\nlong-poll {'n': 1}\nsse {'n': 2}\n");
});

scenario("a producer and readers at a follower outlast a killed leader", async () => {
  if (missing !== null) return lacksProgram(missing);
  const client = await loadClient();
  const leader = await cluster().whole();
  const follower = must((await cluster().followers())[0], "there is a follower");
  const url = urlAt(follower, "/v1/stream/killed");
  const handle = await client.DurableStream.create({ url, contentType });
  const { seen, ended } = followersOf(client, url);
  const errors: unknown[] = [];
  const onError = (error: unknown): number => errors.push(error);
  const producer = new client.IdempotentProducer(handle, "p", { maxBatchBytes: 16, onError });
  const numbers = Array.from({ length: 2_000 }, (_, at) => at);
  for (const number of numbers) producer.append(String(number));
  await until("the first messages", waitMs, () => seen.sse.length >= 100);
  await leader.kill();
  assert.ok(seen.sse.length < numbers.length, "appends are in flight");
  await producer.close();
  await ended;
  assert.equal(errors, []);
  assert.equal(seen, { sse: numbers, "long-poll": numbers });
});

test.run();
