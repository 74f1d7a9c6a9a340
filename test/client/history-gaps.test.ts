/** A read of the past finds the node that has it, and never takes the current data for it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem, type Handler } from "./fake-server.ts";

const compacted = (oldestRevision: number) => () => problem(410, "compacted", { oldestRevision });
const busy = () => problem(503, "no_leader");
const down = () => "refused" as const;

/** The answers of the versions without a history. */
const older: Handler = ({ path }) =>
  path.startsWith("/v1/history")
    ? problem(404, "not_found", { detail: "no such path; keys are under /v1/kv/" })
    : problem(400, "bad_request", {
        detail: "there is no parameter `revision` here; use level",
        field: "revision",
      });

/** Has the key `k` with the value `old`. */
const knowing: Handler = ({ path }) => {
  if (path.startsWith("/v1/kv/")) return new Response("old", { headers: { "X-KV-Revision": "5" } });
  const rows = [{ type: "put", key: "k", value: "old", revision: 5 }];
  return Response.json({ rows, versions: rows, count: 1, oldestRevision: 0, revision: 7 });
};

const clientOf = (one: Handler, two: Handler) =>
  fakeClient((asked, turn) => (asked.origin === "http://one:1" ? one : two)(asked, turn));

const at = { revision: 7 };
const reads: Record<string, (kv: Client) => Promise<unknown>> = {
  get: async (kv) => (await kv.get("k", at))?.text(),
  "get of a dot key": async (kv) => (await kv.get(".", at))?.text(),
  getMany: async (kv) => (await kv.getMany(["k"], at))[0]?.text(),
  list: async (kv) => (await kv.list(at).next()).value?.text(),
  count: async (kv) => (await kv.count(at)) === 1 && "old",
  history: async (kv) => (await kv.history("k", at).next()).value?.entry?.text(),
};

for (const [name, read] of Object.entries(reads)) {
  test(`${name} passes by a node with too little history, and by an older one`, async () => {
    for (const first of [compacted(9), older]) {
      const { kv, asked } = clientOf(first, knowing);
      assert.is(await read(kv), "old");
      assert.equal(
        asked.map(({ path }) => /[?&]revision=7\b/.test(path)),
        [true, true],
      );
    }
  });

  test(`${name} reports the oldest revision of all nodes, and asks each one once`, async () => {
    for (const [one, two] of [
      [compacted(9), compacted(20)],
      [compacted(20), compacted(9)],
      [older, compacted(9)],
      [compacted(9), older],
      [compacted(9), down],
    ] as const) {
      const { kv, asked } = clientOf(one, two);
      const { code, oldestRevision } = await kvErrorOf(read(kv));
      assert.equal([code, oldestRevision, asked.length], ["compacted", 9, 2]);
    }
  });

  test(`${name} says so if all nodes are older`, async () => {
    const { code, message } = await kvErrorOf(read(clientOf(older, older).kv));
    assert.is(code, "not_implemented");
    assert.match(message, "older version of kv");
  });
}

test("a node that is busy is asked again, because it may have the history", async () => {
  const { kv } = clientOf(compacted(9), (asked, turn) =>
    turn < 3 ? busy() : knowing(asked, turn),
  );
  assert.is((await kv.get("k", at))?.text(), "old");
});

test("other errors of a read of the past end the call at the first node", async () => {
  const { kv, asked } = clientOf(() => problem(403, "forbidden"), knowing);
  assert.equal([(await kvErrorOf(kv.get("k", at))).code, asked.length], ["forbidden", 1]);
});

test("`revision` is refused beside `wait`, and by calls that would ignore it", async () => {
  const { kv, asked } = clientOf(knowing, knowing);
  const waiting = await kvErrorOf(kv.get("k", { wait: "1s", ...at } as never));
  assert.match(waiting.message, "`wait` cannot be combined with `revision`");
  const options = at as never;
  for (const call of [kv.put("k", "v", options), kv.delete("k", options), kv.mirror(options)]) {
    assert.match((await kvErrorOf(call)).message, "there is no option `revision`");
  }
  assert.equal(asked, []);
});

test.run();
