/** A watch over several shards, whose streams the test writes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { revisionsOfShard } from "../../../../client/wire/shard-key.ts";
import { problemAnswer } from "../../../../server/api/http/problem.ts";
import { must } from "../../../../server/base/assert.ts";
import { CutOff, type Failure } from "../../../../server/store/failure.ts";
import { MapShards } from "./map-shards.ts";

const second = revisionsOfShard;
const progress = (revision: number): string => `{"type":"progress","revision":${revision}}\n`;
const put = (key: string, revision: number, isLast = true): string =>
  `${JSON.stringify({ type: "put", key, revision, last: isLast || undefined })}\n`;
const position = (...revisions: number[]): string =>
  `${JSON.stringify({ type: "progress", revisions })}\n`;
const byLine = { accept: "application/x-ndjson; shards=all" };
const settled = () => new Promise((resolve) => setImmediate(resolve));

class Feed {
  target = "";
  isCancelled = false;
  controller!: ReadableStreamDefaultController<Uint8Array>;
  readonly body = new ReadableStream<Uint8Array>(
    {
      start: (controller) => void (this.controller = controller),
      cancel: () => void (this.isCancelled = true),
    },
    { highWaterMark: 0 },
  );

  get unread(): number {
    return 0 - (this.controller.desiredSize ?? 0);
  }

  send(...parts: (string | Uint8Array)[]): void {
    for (const part of parts) this.controller.enqueue(Buffer.from(part));
  }
}

function twoShards(failures: Record<number, Failure> = {}) {
  const [shards, a, b] = [new MapShards(2), new Feed(), new Feed()];
  shards.intercept = async (shard, { target }) => {
    const [feed, failure] = [shard === 0 ? a : b, failures[shard]];
    feed.target = target;
    return failure === undefined ? new Response(feed.body) : problemAnswer(failure);
  };
  const open = async (query: string, headers: Record<string, string> = byLine) => {
    const answer = await shards.merged(`GET /v1/watch?${query}`, headers);
    const reader = must(answer.body, "there is a body").getReader();
    let text = "";
    const read = async (): Promise<void> => {
      for (let part = await reader.read(); !part.done; part = await reader.read()) {
        text += Buffer.from(part.value).toString();
      }
    };
    const follow = () => {
      read().then(
        () => (text += "END"),
        () => (text += "CUT"),
      );
      /** Returns the text that has arrived since the last call. */
      return async (): Promise<string> => {
        await settled();
        const arrived = text;
        text = "";
        return arrived;
      };
    };
    return { reader, follow };
  };
  return { shards, a, b, open };
}

const since = `since=5,${second + 7}`;

test("without since, the first event says where each shard begins", async () => {
  const { a, b, open } = twoShards();
  a.send(progress(5));
  b.send(put("b", second + 8));
  const next = (await open("prefix=x")).follow();
  const [first, then] = [position(5, second + 7), position(5, second + 8)];
  assert.is(await next(), first + put("b", second + 8) + then);
  assert.equal([a.target, b.target], ["/v1/watch?prefix=x", "/v1/watch?prefix=x"]);
});

test("only progress has an id, and Last-Event-ID continues each shard", async () => {
  const { a, b, open } = twoShards();
  const next = (await open("since=0&prev", { "last-event-id": `5,${second}` })).follow();
  const ofProgress = (list: string) =>
    `id: ${list}\nevent: progress\ndata: {"revisions":[${list}]}\n\n`;
  assert.is(await next(), `retry: 1000\n${ofProgress(`5,${second}`)}`);
  assert.equal(
    [a.target, b.target],
    ["/v1/watch?since=5&prev=", `/v1/watch?since=${second}&prev=`],
  );
  a.send(put("a", 6));
  assert.is(await next(), `event: put\ndata: ${put("a", 6)}\n`);
  b.send(progress(second + 1));
  assert.is(await next(), ofProgress(`6,${second + 1}`));
});

test("the changes of a revision stay together, wherever the stream is divided", async () => {
  const lines = [put("é", 6), put("a", 7, false), put("\u{10000}", 7)];
  const [all, other] = [Buffer.from(lines.join("")), put("b", second + 8)];
  for (let at = 1; at < all.length; at++) {
    const { a, b, open } = twoShards();
    const next = (await open(since)).follow();
    await next();
    a.send(all.subarray(0, at));
    await settled();
    b.send(other);
    await settled();
    a.send(all.subarray(at));
    const text = (await next()).replaceAll(/\{"type":"progress".*\n/g, "");
    assert.is(text.replace(other, ""), lines.join(""));
    assert.ok(text.includes(lines.slice(1).join("")), text);
  }
});

test("a shard with a long backlog of transactions does not hold the others back", async () => {
  const { a, b, open } = twoShards();
  a.send(put("x", 6, false));
  for (let at = 6; at < 50; at++) a.send(put("y", at) + put("x", at + 1, false));
  b.send(put("b", second + 8));
  const text = await (await open(since)).follow()();
  const place = text.split("\n").indexOf(put("b", second + 8).trim());
  assert.ok(place > 0 && place < 6, `it is line ${place}`);
});

test("a client that does not read holds the shards back, and its end closes them", async () => {
  const { a, b, open, shards } = twoShards();
  for (let at = 6; at < 106; at++) a.send(put("a", at));
  const { reader } = await open(since);
  for (let at = 0; at < 4; at++) await reader.read();
  // A stalled client is no silent shard.
  b.send(progress(second + 7));
  await settled();
  shards.time.run(60_000);
  await settled();
  assert.equal([a.unread, a.isCancelled, b.isCancelled], [97, false, false]);
  await reader.cancel();
  assert.ok(a.isCancelled && b.isCancelled);
});

test("a client that leaves before the first event closes all shards", async () => {
  const { a, b, open } = twoShards();
  await (await open(since)).reader.cancel();
  assert.ok(a.isCancelled && b.isCancelled);
});

test("if the stream of a shard ends, the watch ends in the same way, after its position", async () => {
  for (const end of ["END", "CUT"]) {
    const { a, b, open } = twoShards();
    const next = (await open(since)).follow();
    a.send(put("a", 6));
    await next();
    if (end === "END") b.controller.close();
    else b.controller.error(new CutOff("the replica has moved"));
    assert.is(await next(), position(6, second + 7) + end);
    assert.ok(a.isCancelled);
  }
});

test("a stream that breaks within a revision gives no position after it", async () => {
  const { a, b, open } = twoShards();
  const next = (await open(since)).follow();
  a.send(put("a", 6, false));
  await next();
  a.controller.error(new CutOff("the replica has moved"));
  assert.is(await next(), "CUT");
  assert.ok(b.isCancelled);
});

test("a silent shard stops the progress, and ends the watch although others report", async () => {
  const { a, open, shards } = twoShards();
  const next = (await open(since)).follow();
  await next();
  for (const revision of [6, 7]) {
    shards.time.run(7_000);
    a.send(put("a", revision) + progress(revision));
    assert.is(await next(), put("a", revision));
  }
  shards.time.run(1_000);
  assert.is(await next(), `${position(7, second + 7)}CUT`);
});

test("a shard that cannot begin is named, and the others are closed", async () => {
  const gone = { code: "compacted", detail: "too old", oldestRevision: second + 9 } as const;
  const { a, shards } = twoShards({ 1: { ok: false, ...gone } });
  const answer = await shards.merged(`GET /v1/watch?${since}`);
  const { status, shard, oldestRevision, detail } = (await answer.json()) as Record<
    string,
    unknown
  >;
  assert.equal(
    [status, shard, oldestRevision, detail],
    [410, 1, second + 9, "shard 1 of the keyspace shop: too old"],
  );
  assert.ok(a.isCancelled);
});

test("since needs one revision of each shard, in their order", async () => {
  const { a, shards } = twoShards();
  for (const wrong of ["5", "", "5,6", `${second},5`, `5,${second},0`, "5,", "0,x", "-1,0"]) {
    const answer = await shards.merged(`GET /v1/watch?since=${wrong}`);
    assert.match(await answer.text(), /"status":400.*one revision of each of the 2 shards/, wrong);
  }
  const answer = await shards.merged("GET /v1/watch", { "last-event-id": "5" });
  assert.match(await answer.text(), '"field":"last-event-id"');
  assert.is(a.target, "");
});

test("a reader of lines must show that it expects several shards", async () => {
  const statuses: number[] = [];
  for (const query of ["", "since=0", "since=0,0"]) {
    const headers = { accept: "application/x-ndjson" };
    statuses.push((await twoShards().shards.merged(`GET /v1/watch?${query}`, headers)).status);
  }
  assert.equal(statuses, [400, 400, 200]);
});

test.run();
