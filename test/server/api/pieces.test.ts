/** Large bodies are encoded in pieces: with the bytes of a whole body, and with their data in the budget of responses. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { jsonBody, wholeBody, type BodyPieces } from "../../../server/api/http/pieces.ts";
import type { Arrived } from "../../../server/api/operations/operation.ts";
import { relayedAnswerOf, relayedContentOf } from "../../../server/app/keyspaces/relayed-forms.ts";
import { readOutputPieces, writeMessage } from "../../../server/domains/deno/store/messages.ts";
import { decodeProtobuf } from "../../../server/domains/deno/store/protobuf.ts";
import { defaultLimits } from "../../../server/limits.ts";
import { jsonPieces } from "../../../server/store/format/json-pieces.ts";
import { noResponseRoom, ResponseBudget } from "../../../server/budget/response-budget.ts";
import { Random } from "../../raft/random.ts";
import { TestStore } from "../test-store.ts";
import { appOf } from "../raw-http.ts";
import { TestTime } from "../../test-time.ts";

function budgetScene() {
  const time = new TestTime();
  const turns = { count: 0 };
  const soon = (run: () => void) => void setImmediate(() => (turns.count++, run()));
  return { time, turns, responses: new ResponseBudget(defaultLimits, { ...time.clock(), soon }) };
}

function drawJson(random: Random, depth: number): unknown {
  const items = () => Array.from({ length: random.below(4) }, () => drawJson(random, depth - 1));
  const kind = random.below(depth === 0 ? 3 : 5);
  if (kind === 0) return [null, undefined, true, -1.5, ""][random.below(5)];
  if (kind === 3) return items();
  if (kind === 4) return Object.fromEntries(items().map((item, at) => [`"${at}`, item]));
  const unit = ["a", "\0", "😀", "é\n", "\ud83d"][random.below(5)] as string;
  return "x".repeat(random.below(2)) + unit.repeat(random.below(50_000));
}

test("the pieces of any JSON equal its whole text", () => {
  const random = new Random(1);
  for (let cycle = 0; cycle < 100; cycle++) {
    const value = { value: drawJson(random, 3) };
    assert.ok([...jsonPieces(value)].join("") === JSON.stringify(value), `cycle ${cycle}`);
  }
});

test("the pieces of a read of Deno KV decode like the whole message", () => {
  const entry = (bytes: number) => ({
    key: Uint8Array.of(1),
    value: new Uint8Array(bytes).fill(7),
    encoding: 3,
    versionstamp: new Uint8Array(10),
  });
  const ranges = [{ values: [entry(0), entry(200)] }, { values: [] }, { values: [entry(65_536)] }];
  const output = { ranges, readIsStronglyConsistent: true, status: 1 };
  const [pieces, whole] = [
    Buffer.concat(readOutputPieces(output)),
    Buffer.from(writeMessage("SnapshotReadOutput", output)),
  ].map((bytes) => JSON.stringify(decodeProtobuf("SnapshotReadOutput", new Uint8Array(bytes))));
  assert.ok(pieces === whole && pieces !== "null");
});

const large = { value: "\0".repeat(1 << 20) };

test("a stream holds its data until it is read, cancelled or cut off", async () => {
  const { time, turns, responses } = budgetScene();
  const open = () => (jsonBody(large) as BodyPieces).stream(responses);
  const sizes: number[] = [];
  for await (const chunk of open()) {
    assert.ok(responses.bytes >= large.value.length);
    sizes.push(chunk.byteLength);
  }
  assert.ok(Math.max(...sizes) < 512 << 10, "no chunk has the whole value");
  assert.ok(turns.count >= 10, "other work gets turns");
  await open().cancel();
  assert.is(responses.bytes, 0);
  const unread = open();
  responses.charge(null).set(defaultLimits.responseBytesMax / 2);
  responses.whenRoom(() => {});
  time.run(defaultLimits.responseStallMs + 1_000);
  assert.is(responses.bytes, defaultLimits.responseBytesMax / 2);
  assert.match(await new Response(unread).text().catch(String), "stopped reading");
});

test("a node of an earlier version gets a whole body over the relay", async () => {
  const { responses } = budgetScene();
  const earlier = { head: { method: "POST", headers: new Headers() }, body: new Uint8Array() };
  const headers = new Headers(relayedContentOf(earlier as unknown as Arrived).headers as never);
  const bodyFor = (call: object) =>
    relayedAnswerOf({ status: 200, headers: {}, body: jsonBody(large) }, call as Arrived, responses)
      .body;
  assert.equal(bodyFor(earlier), wholeBody(jsonBody(large)));
  const stream = bodyFor({ head: { headers } });
  assert.instance(stream, ReadableStream);
  assert.equal(await new Response(stream as ReadableStream).json(), large);
});

test("a streamed listing reads its next page only when its client has the last one, and outlasts a lack of room", async () => {
  const store = new TestStore();
  for (let at = 0; at < 1_500; at++) await store.put(`k/${1_000 + at}`, new Uint8Array(100));
  const list = store.list.bind(store);
  let calls = 0;
  store.list = async (options) => (++calls === 2 ? noResponseRoom : list(options));
  const response = await appOf(store).request("/v1/kv?prefix=k/", {
    headers: { accept: "application/x-ndjson" },
  });
  await new Promise((resolve) => setImmediate(resolve));
  assert.is(calls, 1);
  assert.is((await response.text()).trimEnd().split("\n").length, 1_500);
  assert.is(calls, 3);
});

test.run();
