/** A read of the past finds the node that has it, and never takes the current data for it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type ConnectOptions } from "../../client/client.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem, type Handler } from "./fake-server.ts";
import { failureOf } from "../../node/outbound/answers.ts";
import { failureReason } from "../../server/store/failure.ts";

simulateTimeInEachTest();

const compacted = (oldestRevision: number) => () => problem(410, "compacted", { oldestRevision });
const busy = () => problem(503, "no_leader");
const down = () => "refused" as const;
const frozen = () => new Promise<never>(() => {});
const statusOf = (host: string) => Response.json({ nodeId: Number(host.at(-1)), clusterId: "c" });

const knowing: Handler = ({ path }) => {
  if (path.startsWith("/v1/kv/")) return new Response("old", { headers: { "X-KV-Revision": "5" } });
  const rows = [{ type: "put", key: "k", value: "old", revision: 5 }];
  return Response.json({ rows, versions: rows, count: 1, oldestRevision: 0, revision: 7 });
};

const clientOf = (one: Handler, two: Handler, options: ConnectOptions = {}) =>
  fakeClient((asked, nth) => (asked.origin === "http://one:1" ? one : two)(asked, nth), options);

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
  test(`${name} passes by a node with too little history`, async () => {
    const { kv, asked } = clientOf(compacted(9), knowing);
    assert.is(await read(kv), "old");
    assert.equal(
      asked.map(({ path }) => /[?&]revision=7\b/.test(path)),
      [true, true],
    );
  });

  test(`${name} reports the oldest revision of all nodes, and asks each one once`, async () => {
    for (const [one, two] of [
      [compacted(9), compacted(20)],
      [compacted(20), compacted(9)],
    ] as const) {
      const { kv, asked } = clientOf(one, two);
      const { code, oldestRevision } = await kvErrorOf(read(kv));
      assert.equal([code, oldestRevision, asked.length], ["compacted", 9, 2]);
    }
  });

  test(`${name} with \`eachNodeOnce\` does not wait for a node that is down`, async () => {
    const { kv, asked } = clientOf(compacted(9), down, { eachNodeOnce: true });
    const error = await kvErrorOf(read(kv));
    const { code, oldestRevision, message } = error;
    assert.equal([code, oldestRevision, asked.length], ["compacted", 9, 2]);
    assert.equal(failureOf(error)[failureReason], { kind: "silentNodes" });
    assert.match(message, "no node that answered");
  });
}

test("a node that is busy is asked again, because it may have the history", async () => {
  const { kv } = clientOf(compacted(9), (asked, nth) => (nth < 3 ? busy() : knowing(asked, nth)));
  assert.is((await kv.get("k", at))?.text(), "old");
});

test("a node that is down is asked again, because it may have the history", async () => {
  const { kv } = clientOf(compacted(9), (asked, nth) => (nth < 3 ? down() : knowing(asked, nth)));
  assert.is((await kv.get("k", at))?.text(), "old");
});

test("a node that was down before the read is waited for", async () => {
  let gaps = 0;
  using kv = connect(["one:1", "two:2"], {
    fetch: async (url) => {
      const { host, pathname } = new URL(url);
      if (host === "two:2" && gaps < 2) throw new TypeError("fetch failed");
      if (pathname === "/v1/status") return statusOf(host);
      if (host === "two:2") return new Response("old", { headers: { "X-KV-Revision": "5" } });
      gaps++;
      return compacted(9)();
    },
  });
  assert.is((await kv.get("k", at))?.text(), "old");
});

test("if a node stays down or silent, the read fails with `compacted` at its time-out", async () => {
  const stopping: Handler = (_, nth) => (nth < 3 ? busy() : down());
  for (const second of [down, frozen, stopping]) {
    const { kv } = clientOf(compacted(9), second, { timeout: 120 });
    const startMs = performance.now();
    const { code, oldestRevision, message } = await kvErrorOf(kv.get("k", at));
    assert.ok(performance.now() - startMs > 100);
    assert.equal([code, oldestRevision], ["compacted", 9]);
    assert.match(message, "no node that answered");
  }
});

/** The key was created at revision 2, deleted at 6, and created again at 8. */
const changes = [10, 8, 6, 4, 2].map((revision) => ({
  key: "k",
  revision,
  ...(revision === 6 ? { type: "delete" } : { type: "put", value: "v" }),
}));

/** A node whose history begins at `floor`, with pages of two versions. */
const keeping =
  (floor: number, applied = 12): Handler =>
  ({ path }) => {
    const revision = Number(/revision=(\d+)/.exec(path)?.[1] ?? applied);
    if (revision < floor) return compacted(floor)();
    const atFloor = changes.find((each) => each.revision <= floor);
    const kept = changes.filter((each) =>
      each === atFloor ? each.type === "put" : each.revision > floor && each.revision <= revision,
    );
    const page = { versions: kept.slice(0, 2), more: kept.length > 2 };
    return Response.json({ ...page, oldestRevision: floor, revision });
  };

/** The revisions of all versions, and where the history begins. */
async function historyOf(kv: Client) {
  const versions = kv.history("k");
  const revisions = [];
  for await (const { revision } of versions) revisions.push(revision);
  return [revisions, versions.oldestRevision];
}

test("the versions of a key are those of the node with the longest history", async () => {
  for (let one = 0; one <= 12; one++) {
    for (const two of [0, 3, 7, 11]) {
      const longest = keeping(Math.min(one, two));
      assert.equal(
        await historyOf(clientOf(keeping(one), keeping(two)).kv),
        await historyOf(clientOf(longest, longest).kv),
      );
    }
  }
  const all = await historyOf(clientOf(keeping(11), keeping(0)).kv);
  assert.equal(all, [[10, 8, 6, 4, 2], 0]);
});

test("`kv history` gets the longer history with its one request", async () => {
  const { kv } = clientOf(keeping(11), keeping(7), { eachNodeOnce: true });
  const { bytes } = await kv.request({ method: "GET", path: "/v1/history?key=k" });
  const { versions, oldestRevision } = JSON.parse(new TextDecoder().decode(bytes));
  assert.equal([versions, oldestRevision], [changes.slice(0, 2), 7]);
});

test("a short history is the result if the other node fails, or lacks the newest version", async () => {
  for (const second of [down, busy, () => problem(403, "forbidden"), keeping(0, 9)]) {
    const { kv, asked } = clientOf(keeping(11), second);
    assert.equal([await historyOf(kv), asked.length], [[[10], 11], 2]);
  }
  const { kv } = clientOf(keeping(11), frozen, { timeout: 50 });
  assert.equal(await historyOf(kv), [[10], 11]);
});

test("other errors of a read of the past end the call at the first node", async () => {
  const { kv, asked } = clientOf(() => problem(403, "forbidden"), knowing);
  assert.equal([(await kvErrorOf(kv.get("k", at))).code, asked.length], ["forbidden", 1]);
});

test("`revision` is refused beside `wait`, and by `put` and `mirror`, which would ignore it", async () => {
  const { kv, asked } = clientOf(knowing, knowing);
  const waiting = await kvErrorOf(kv.get("k", { wait: "1s", ...at } as never));
  assert.match(waiting.message, "`wait` cannot be combined with `revision`");
  const options = at as never;
  for (const call of [kv.put("k", "v", options), kv.mirror(options)]) {
    assert.match((await kvErrorOf(call)).message, "there is no option `revision`");
  }
  assert.equal(asked, []);
});

test.run();
