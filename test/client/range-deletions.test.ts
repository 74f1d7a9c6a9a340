/** A deletion of a range removes only what `list` shows with the same options, or it is rejected. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { text, type Client, type ListOptions } from "../../client/client.ts";
import { selectingNames } from "../../client/requests/option-names.ts";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import { simulate } from "../../lab/simulate.ts";
import { LineExecutor } from "../../repl/line-executor.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";
import { allOf } from "./store.ts";

const one = { nodes: 1, seeds: 1 };
const prefix = "log/";
const stored = ["a", "log/1", "log/2", "log/2/x", "log/2/y", "log/3", "log/4", "z"];

type Store = Pick<Client, "keys" | "deleteRange"> & {
  put(key: string, value: string): Promise<{ readonly revision: number }>;
};

const fill = (store: Store, keys = stored) => Promise.all(keys.map((key) => store.put(key, "1")));

/** The compiler fails here if `list` gets an option without a sample. `revision` has its own test. */
const samples: Record<Exclude<keyof ListOptions, "revision">, readonly ListOptions[]> = {
  prefix: [{}],
  start: [{ start: "log/2" }],
  end: [{ end: "log/3" }],
  after: ["", "b", "log/2", "m"].flatMap((after) => [{ after }, { after, reverse: true }]),
  limit: [{ limit: 2 }],
  reverse: [{ reverse: true }, { reverse: true, limit: 2 }, { reverse: false, limit: 2 }],
  delimiter: [{ delimiter: "/" }, { delimiter: "/", limit: 4 }, { delimiter: "#" }],
  oneInstant: [{ oneInstant: false }],
  level: [{ level: "lease" }],
  minRevision: [{ minRevision: 0 }],
  maxStale: [{ level: "local", maxStale: "1h" }],
  signal: [{ signal: new AbortController().signal }],
};

async function assertDeletesListed(
  store: Store,
  options: ListOptions,
  args: Parameters<Store["deleteRange"]>,
): Promise<void> {
  await fill(store);
  const listed = await allOf(store.keys(options));
  const { deleted } = await store.deleteRange(...args);
  const left = stored.filter((key) => !listed.includes(key));
  assert.equal([await allOf(store.keys()), deleted], [left, listed.length], JSON.stringify(args));
}

for (const layout of [{}, { keyspace: { shards: 2 } }]) {
  test(`deleteRange obeys or rejects each option of list in its selection: ${JSON.stringify(layout)}`, () =>
    simulate({ ...one, ...layout }, async ({ kv }) => {
      for (const store of [kv, kv.typed(text, "t")]) {
        for (const sample of Object.values(samples).flat()) {
          const options = { prefix, ...sample };
          const unused = Object.keys(sample).find(
            (name) => !selectingNames.includes(name as never),
          );
          if (unused !== undefined) {
            assert.is((await kvErrorOf(store.deleteRange(options))).field, unused);
            continue;
          }
          await assertDeletesListed(store, options, [options]);
          await assertDeletesListed(store, options, [Object.create(options) as ListOptions]);
        }
        for (const limit of [0, 2, 20_000, Infinity]) {
          const options = { prefix, limit };
          await assertDeletesListed(store, options, [options]);
          const least = { prefix, limit: Math.min(limit, 3) };
          await assertDeletesListed(store, least, [options, { limit: 3 }]);
        }
      }
    }));
}

test("a deletion at a revision keeps the keys that were written later", () =>
  simulate(one, async ({ kv }) => {
    await fill(
      kv,
      Array.from({ length: 150 }, (_, at) => `log/${at}`),
    );
    const seen = { prefix, revision: (await kv.put("a", "")).revision };
    await fill(kv, ["log/1", "log/1a"]);
    await kv.delete("log/2");
    assert.is((await kv.deleteRange(seen)).deleted, 148);
    assert.equal(await allOf(kv.keys()), ["a", "log/1", "log/1a"]);
  }));

test("a deletion that cannot obey an option deletes nothing", () =>
  simulate(one, async ({ kv }) => {
    await fill(kv);
    const calls = [
      ["prefix", () => kv.deleteRange({ limit: 2 } as never)],
      ["prefix", () => kv.deleteRange({ delimiter: "/" } as never)],
      ["prefix", () => kv.deleteRange({}, { prefix } as never)],
      ["prefix", () => kv.deleteRange({ prefix }, { prefix: "log/2" } as never)],
      ["limit", () => kv.deleteRange({ prefix, limit: NaN } as never)],
      ["after", () => kv.deleteRange({ prefix, after: 2 } as never)],
      [
        "idempotencyKey",
        () => kv.deleteRange({ prefix, delimiter: "/" } as never, { idempotencyKey: "a" }),
      ],
      ["start", () => kv.objects("log").delete("2", { start: "y" } as never)],
      ["limit", () => kv.series.delete({ prefix, limit: 1 } as never)],
      ["to", () => kv.series.delete("visits", { to: "-1h" } as never)],
    ] as const;
    for (const [name, call] of calls) {
      const { code, field, outcome } = await kvErrorOf(call());
      assert.equal([code, field, outcome], ["bad_request", name, "not_applied"]);
    }
    assert.equal(await allOf(kv.keys()), stored);
  }));

test("options that are not set hold no deletion back", () =>
  simulate(one, async ({ kv }) => {
    const unset = { prefix, limit: null, delimiter: undefined, reverse: true };
    await assertDeletesListed(kv, { prefix }, [unset, { idempotencyKey: "a" }]);
  }));

test("transactions, HTTP and commands obey `limit`, and reject the other options of list", () =>
  simulate(one, async ({ kv }) => {
    const executor = new LineExecutor(new RemoteStore([], { client: kv }));
    const range = { op: "deleteRange", prefix } as const;
    const ways: ((name: string, value: string | number | boolean) => Promise<unknown>)[] = [
      async (name, value) =>
        kv
          .txn()
          .do({ ...range, [name]: value })
          .commit(),
      async (name, value) =>
        kv
          .typed(text)
          .txn()
          .do({ ...range, [name]: value })
          .commit(),
      async (name, value) => {
        const inheriting = Object.assign(Object.create({ [name]: value }) as object, range);
        return kv.txn().do(inheriting).commit();
      },
      (name, value) =>
        kv.request({ method: "DELETE", path: `/v1/kv?prefix=log/&${name}=${value}` }),
      (name, value) =>
        executor.execute(`delrange log/ --${name} ${value === true ? "" : value}`, {
          columns: null,
        }),
    ];
    const others = Object.entries({ after: "log/2", reverse: true, delimiter: "/", revision: 1 });
    for (const way of ways) {
      await fill(kv);
      for (const [name, value] of others) await way(name, value).catch(() => {});
      await way("limit", 2);
      assert.equal(await allOf(kv.keys()), stored.toSpliced(1, 2));
    }
    for (const [name, value] of [...others, ["limit", 2]]) {
      const path = `/v1/kv/log/:?${name}=${value}`;
      assert.is((await kvErrorOf(kv.request({ method: "DELETE", path }))).field, name);
    }
  }));

test("a listing continues after a key or a group", () =>
  simulate({ ...one, keyspace: { shards: 2 } }, async ({ kv }) => {
    for (const store of [kv, kv.typed(text, "t")]) {
      await fill(store);
      const keys = (options: ListOptions) => allOf(store.keys({ prefix, ...options }));
      const all = await keys({});
      for (const after of ["", "b", "log/", "log/2", "log/21", "log/ü?>", "m"]) {
        assert.equal(await keys({ after, limit: 3 }), all.filter((key) => key > after).slice(0, 3));
        const before = all.filter((key) => key < after).toReversed();
        assert.equal(await keys({ after, reverse: true }), before);
      }
      assert.equal(await keys({ after: "log/2/", delimiter: "/", limit: 1 }), ["log/3"]);
    }
  }));

test("a deletion in steps tells whether it has deleted keys before its error", async () => {
  for (const [length, expected] of [
    [10_001, ["too_large", "not_applied"]],
    [200, ["forbidden", "unknown"]],
  ] as const) {
    const rows = Array.from({ length }, (_, at) => ({ key: `log/${at}`, revision: 1 }));
    const responses = [
      Response.json({ rows, revision: 1 }),
      Response.json({ succeeded: true, results: [], revision: 2 }),
    ];
    const { kv } = fakeClient(() => responses.shift() ?? problem(403, "forbidden"));
    const { code, outcome } = await kvErrorOf(kv.deleteRange({ prefix, delimiter: "/" } as never));
    assert.equal([code, outcome], expected);
  }
});

test("a deletion of a range rejects the query of an index, in each argument", () =>
  simulate(one, async ({ kv }) => {
    await fill(kv);
    const { signal } = new AbortController();
    const deletions = [kv, kv.typed(text) as unknown as Client].flatMap((store) => [
      (query: object) => store.deleteRange(Object.assign(query, { end: "zz" })),
      (query: object) => store.deleteRange({ prefix }, Object.assign(query, { signal })),
      async (query: object) =>
        store
          .txn()
          .do(Object.assign(query, { op: "deleteRange", prefix } as const))
          .commit(),
    ]);
    for (const deletion of [
      ...deletions,
      (query: object) => kv.series.delete(Object.assign(query, { prefix })),
      (query: object) => kv.series.delete({ prefix }, query),
    ]) {
      for (const query of [{ equals: ["closed"] }, { cursor: "c" }, { flat: true }]) {
        for (const form of [{ ...query }, Object.create(query) as object]) {
          const { code, outcome, message } = await kvErrorOf(deletion(form));
          assert.equal([code, outcome], ["bad_request", "not_applied"]);
          assert.match(message, Object.keys(query).join());
        }
      }
    }
    const ofObject = kv.objects("log").delete("2", { signal, flat: true } as never);
    assert.is((await kvErrorOf(ofObject)).field, "flat");
    assert.equal(await allOf(kv.keys()), stored);
  }));

test("a deletion continues if a name of an index does not narrow it", () =>
  simulate(one, async ({ kv }) => {
    for (const inherited of [{ cursor: null, flat: false }, { cursor: "" }, { equals() {} }]) {
      const selection = { prefix, startsWith: undefined };
      await assertDeletesListed(kv, { prefix }, [Object.setPrototypeOf(selection, inherited)]);
    }
  }));

test.run();
