/** All data that a node has accepted can be exported and imported. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import { BatchWriter, StoreRefused, type Existing } from "../../cmd/transfer/batches.ts";
import type { Exported } from "../../cmd/transfer/entry.ts";
import { ExportPages } from "../../cmd/transfer/export-pages.ts";
import { streamParts } from "../../cmd/transfer/export-streams.ts";
import { StreamReader, type StreamPart } from "../../cmd/transfer/stream-lines.ts";
import { StreamWriter } from "../../cmd/transfer/stream-writer.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { createIndex } from "../../server/domains/indexes/routes/operations.ts";
import { valueBytesMax } from "../../server/state/commands/row.ts";
import { jsonDepthMax } from "../../server/store/format/request-json.ts";
import { appOf, serveRows } from "../server/raw-http.ts";

async function servedNode() {
  const { store, port, listener } = await serveRows();
  const remote = new RemoteStore([`http://127.0.0.1:${port}`]);
  const app = appOf(store);
  return {
    store,
    remote,
    /** Returns the status. */
    async createStream(name: string, headers: Record<string, string>, body: string) {
      const asked = { method: "PUT", headers: { host: "localhost", ...headers }, body };
      return (await app.fetch(new Request(`http://localhost/v1/stream/${name}`, asked))).status;
    },
    async [Symbol.asyncDispose]() {
      remote.close();
      await listener.close(0);
    },
  };
}

async function exportedStreams(store: RemoteStore): Promise<StreamPart[]> {
  const source = { store, hasHistory: true, prefix: "", withJobs: true, revision: undefined };
  const parts = streamParts(new ExportPages(source), { hasQueue: () => true, onOutputEnded() {} });
  return (await Array.fromAsync(parts)).flat();
}

/** Returns the notes of the import. */
async function importStreams(store: RemoteStore, parts: readonly StreamPart[]): Promise<string[]> {
  const reader = new StreamReader("", { owner: (owner) => owner });
  const target = { knows: async () => false };
  const options = { existing: "compare", holdsDates: false, target, wallMs: () => 0 } as const;
  const writer = new StreamWriter(store, options);
  for (const [at, part] of parts.entries()) {
    const fields = JSON.parse(JSON.stringify(part)) as Record<string, unknown>;
    await writer.add(reader.read({ fields, firstLine: at, lastLine: at, isPlain: true }), at);
  }
  return writer.notes();
}

const json = { "content-type": "application/json" };
const nested = (levels: number): string => `${'{"a":'.repeat(levels)}1${"}".repeat(levels)}`;

test("streams at the limits of an append are imported as they were", async () => {
  await using source = await servedNode();
  await using target = await servedNode();
  const text = { "content-type": "text/plain" };
  const statuses = [
    await source.createStream("deep", json, nested(jsonDepthMax)),
    await source.createStream("long", json, JSON.stringify("x".repeat(valueBytesMax - 4))),
    await source.createStream("escaped", text, "\x01".repeat(valueBytesMax)),
    await source.createStream("marked", text, "\ufeffa"),
  ];
  assert.equal(statuses, [201, 201, 201, 201]);
  const parts = await exportedStreams(source.remote);
  assert.equal(await importStreams(target.remote, parts), []);
  assert.ok(JSON.stringify(await exportedStreams(target.remote)) === JSON.stringify(parts));
});

test("the limit of levels concerns each message, alone or in an array", async () => {
  await using node = await servedNode();
  const bodies = [jsonDepthMax, jsonDepthMax + 1].flatMap((levels) => [
    nested(levels),
    ` [1,${nested(levels)}]`,
  ]);
  const statuses = bodies.map((body, at) => node.createStream(`s${at}`, json, body));
  assert.equal(await Promise.all(statuses), [201, 201, 400, 400]);
});

test("a stream with a time to live of 0 is skipped, and the others are imported", async () => {
  await using source = await servedNode();
  await using target = await servedNode();
  await source.createStream("a", { ...json, "stream-ttl": "0" }, "1");
  await source.createStream("b", { ...json, "stream-ttl": "1" }, "1");
  await importStreams(target.remote, await exportedStreams(source.remote));
  const names = (await exportedStreams(target.remote)).map(({ kvStream }) => kvStream);
  assert.equal(new Set(names), new Set(["b"]));
});

function tagged(key: string, day: number, tagCount = 40): Exported {
  const tags = Array.from({ length: tagCount }, (_, at) => at);
  return { key, value: Buffer.from(JSON.stringify({ tags, day })), contentType: null };
}

const ways: readonly (readonly [Existing, shards: number])[] = [
  ["compare", 0],
  ["skip", 0],
  ["replace", 0],
  ["replace", 1],
];

for (const [existing, shards] of ways) {
  const way = `${existing}${shards === 0 ? "" : ", as for shards"}`;
  test(`a batch with too many elements for the indexes is split: ${way}`, async () => {
    await using node = await servedNode();
    for (const fields of [["tags[]"], ["tags[]", "day"]])
      assert.ok((await sendOperation(node.remote, createIndex, { prefix: "p/", fields })).ok);
    const layout = shards === 0 ? null : { shards, depth: 2 };
    const writer = new BatchWriter(node.remote, layout, { existing });
    for (let at = 0; at < 120; at++) await writer.add(tagged(`p/${at}`, 1), at);
    // This value fits into the first log entry, although the earlier value of its key does not.
    await writer.add(tagged("p/119", 2, 0), 120);
    await writer.flush();
    const keys = [...node.store.rows.keys()].filter((key) => key.startsWith("p/"));
    assert.equal([keys.length, writer.count], [120, existing === "replace" ? 121 : 120]);
    const kept = Buffer.from(node.store.rows.get("p/119")?.value ?? []).toString();
    assert.match(kept, existing === "replace" ? '"day":2' : '"day":1');

    await writer.add(tagged("p/fits", 1), 121);
    await writer.add(tagged("p/too-many", 1, 65), 122);
    const refused: unknown = await writer.flush().catch((error: unknown) => error);
    assert.instance(refused, StoreRefused);
    assert.match(String(refused), '"p/too-many" has more than 64 different elements');
  });
}

test.run();
