/** No call ignores an option silently. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client, type connect, type Job, type Jobs } from "../../client/client.ts";
import type { Entry, FieldIndex, KindObjects, Series, Transaction } from "../../client/client.ts";
import type { ResumableJob } from "../../client/jobs/resumable-job.ts";
import type { ObjectRows } from "../../client/objects/kind.ts";
import type { checkedMethods } from "../../client/requests/option-names.ts";
import type { Service } from "../../node/service/service.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";
import { withStore } from "./store.ts";

type Table = typeof checkedMethods;
type OptionsOf<F extends (...args: never) => unknown> =
  Required<Parameters<F>> extends [...unknown[], infer Last] ? NonNullable<Last> : never;
type Methods = Omit<Client, "mirror"> &
  Record<"connect", typeof connect> &
  Pick<Transaction, "commit"> &
  Pick<Service, "changes"> & { [M in keyof Jobs as `jobs.${M}`]: Jobs[M] } & {
    [M in keyof Series as `series.${M}`]: Series[M];
  } & { [M in keyof KindObjects as `objects.${M}`]: KindObjects[M] } & {
    [M in keyof FieldIndex<Entry> as `index.${M}`]: FieldIndex<Entry>[M];
  } & {
    "job.giveBack": Job["giveBack"];
    "job.waitFor": ResumableJob["waitFor"];
    "job.children": ResumableJob["children"];
    "job.finish": Job["finish"];
    "job.commit": Job["commit"];
    "rows.list": ObjectRows["list"];
  };
type Missing = {
  [M in keyof Table & keyof Methods]: Exclude<
    keyof OptionsOf<Methods[M]>,
    Table[M]["names"][number]
  >;
}[keyof Table & keyof Methods];

/** The compiler fails here if a method has an option that the table lacks. */
export const isComplete: [Missing] extends [never] ? true : Missing = true;

const calls: Readonly<Record<string, (kv: Client, options: never) => unknown>> = {
  put: (kv, options) => kv.put("k", "v", options),
  get: (kv, options) => kv.get("k", options),
  getMany: (kv, options) => kv.getMany(["k"], options),
  update: (kv, options) => kv.update("k", () => "v", options),
  delete: (kv, options) => kv.delete("k", options),
  history: (kv, options) => kv.history("k", options).next(),
  count: (kv, options) => kv.count(options),
  deleteRange: (kv, options) => kv.deleteRange({ prefix: "a" }, options),
  "the selection of deleteRange": (kv, options) => kv.deleteRange(options),
  incr: (kv, options) => kv.incr("k", 1, options),
  touch: (kv, options) => kv.touch("k", "1s", options),
  getAndDelete: (kv, options) => kv.getAndDelete("k", options),
  commit: (kv, options) => kv.txn().do({ op: "get", key: "k" }).commit(options),
  watch: (kv, options) => kv.watch({ key: "k" }, options).next(),
  lease: (kv, options) => kv.lease("1s", options),
  lock: (kv, options) => kv.lock("l", options),
  campaign: (kv, options) => kv.campaign("l", "v", options),
  leader: (kv, options) => kv.leader("l", options),
  request: (kv, options) => kv.request({ method: "GET", path: "/" }, options),
  remote: (kv, options) => kv.remote("counter", "visits", options)["add"]?.(),
  open: (kv, options) => kv.open({ method: "GET", path: "/" }, options),
  "cluster.members": (kv, options) => kv.cluster.members(options),
  "cluster.remove": (kv, options) => kv.cluster.remove(3, options),
  "cluster.compact": (kv, options) => kv.cluster.compact(3, options),
  "cluster.backup": (kv, options) => kv.cluster.backup(options),
  "cluster.transferLeadership": (kv, options) => kv.cluster.transferLeadership(3, options),
  "jobs.add": (kv, options) => kv.jobs("q").add("v", options),
  "jobs.take": (kv, options) => kv.jobs("q").take(options),
  "jobs.work": (kv, options) => kv.jobs("q").work(() => {}, options),
  "jobs.get": (kv, options) => kv.jobs("q").get("a", options),
  "jobs.list": (kv, options) => kv.jobs("q").list("due", options).next(),
  "jobs.result": (kv, options) => kv.jobs("q").result("a", options),
  "jobs.pause": (kv, options) => kv.jobs("q").pause(options),
  "objects.list": (kv, options) => kv.objects("k").list(options).next(),
  "objects.rows": (kv, options) => kv.objects("k").rows("a", options).next(),
  "objects.delete": (kv, options) => kv.objects("k").delete("a", options),
  "series.get": (kv, options) => kv.series.get("a", options),
  "series.list": (kv, options) => kv.series.list("", options).next(),
  "series.delete": (kv, options) => kv.series.delete("a", options),
  "series.levels": (kv, options) => kv.series.levels(options),
  "series.lengthen": (kv, options) => kv.series.lengthen({ "10s": "7d" }, options),
  "a typed get": (kv, options) => kv.typed(json()).get("k", options),
  "the options of a typed watch": (kv, options) => kv.typed(json()).watch({}, options).next(),
  "a typed update": (kv, options) => kv.typed(json()).update("k", () => 1, options),
  "a typed deletion": (kv, options) => kv.typed(json()).deleteRange(options),
  "a typed watch": (kv, options) => kv.typed(json()).watch(options).next(),
};

/** These calls have rejected unknown options since they exist, or since 2b670db5. */
const strict = /^(?:put|history|count|remote|objects\..*|the selection of .*|a typed deletion)$/;

/** Makes calls against a node that rejects every request. */
function caller(call: (kv: Client, options: never) => unknown, rules: object = {}) {
  const warnings: string[] = [];
  const { kv, asked } = fakeClient(() => problem(403, "forbidden"), {
    warn: (text) => warnings.push(text),
    ...rules,
  });
  const errorWith = (options: unknown) => kvErrorOf((async () => call(kv, options as never))());
  return { warnings, asked, errorWith };
}

for (const [name, call] of Object.entries(calls)) {
  const assertOneWarning = async (options: unknown, warning: string): Promise<void> => {
    const { warnings, asked, errorWith } = caller(call);
    for (let times = 0; times < 2; times++) assert.is((await errorWith(options)).code, "forbidden");
    assert.not.match(JSON.stringify(asked), "dealy");
    assert.is(warnings.length, 1, warnings.join("\n"));
    assert.match(String(warnings[0]), warning);
  };
  const ignored = "ignores the option `dealy`; its options are ";
  // An undefined bound of a typed deletion has a warning of its own.
  const prefix = name === "a typed deletion" ? "a" : undefined;

  test(`${name}: an unknown option beside a known one gets one warning`, () =>
    assertOneWarning({ dealy: "1h", signal: undefined, prefix }, ignored));

  for (const rules of [{ strictOptions: true }, { edition: 2027 }]) {
    test(`${name}: with ${JSON.stringify(rules)}, an unknown option beside a known one is rejected`, async () => {
      const { asked, errorWith } = caller(call, rules);
      const { code, field } = await errorWith({ dealy: "1h", signal: undefined });
      assert.equal([code, field, asked.length], ["bad_request", "dealy", 0]);
      assert.is((await errorWith({ dealy: undefined, signal: undefined })).code, "forbidden");
    });
  }

  if (strict.test(name)) {
    test(`${name}: options without a known name are rejected`, async () => {
      const { asked, errorWith } = caller(call);
      const { code, field, message } = await errorWith({ dealy: "1h" });
      assert.equal([code, field, asked.length], ["bad_request", "dealy", 0]);
      assert.match(message, "there is no option `dealy`");
    });
    continue;
  }

  test(`${name}: options without a known name get one warning, and the call continues`, async () => {
    for (const dealy of ["1h", undefined]) await assertOneWarning({ dealy }, ignored);
  });

  if (name === "a typed watch") continue;
  test(`${name}: an argument in place of the options gets one warning, and the call continues`, async () => {
    for (const other of [0, "dealy", true, null, ["a", "b"], () => {}]) {
      await assertOneWarning(other, "ignores an argument; options are an object");
    }
  });
}

test("`map` can call `get`, although it passes an index in place of the options", () =>
  withStore(async (kv) => {
    await Promise.all([kv.put("a", "1"), kv.put("b", "2")]);
    const get: (key: string) => Promise<Entry | undefined> = kv.get.bind(kv);
    const entries = await Promise.all(["a", "b"].map(get));
    assert.equal(
      entries.map((entry) => entry?.text()),
      ["1", "2"],
    );
  }));

test("an option of another call gets a warning, and so does an unknown one of `connect`", async () => {
  const warnings: string[] = [];
  const options = { warn: (text: string) => warnings.push(text), timeot: "1s" };
  const { kv } = fakeClient(() => problem(403, "forbidden"), options);
  await kvErrorOf(kv.update("k", () => "v", { ifMatch: 7 } as never));
  await kvErrorOf(
    kv
      .txn()
      .do({ op: "incr", key: "k", bye: 5 } as never)
      .commit(),
  );
  assert.equal(
    warnings.map((text) => text.split(";")[0]),
    [
      "kv: connect ignores the option `timeot`",
      "kv: update ignores the option `ifMatch`",
      "kv: the operation incr ignores the option `bye`",
    ],
  );
});

test("`strictOptions` holds for `connect` and for keyspaces, but not for another client with the same `warn`", async () => {
  const warn = (): void => {};
  const clientWith = (options: object) =>
    fakeClient(() => problem(403, "forbidden"), { warn, ...options }).kv;
  assert.throws(() => clientWith({ strictOptions: true, timeot: "1s" }), /no option `timeot`/);
  const shop = clientWith({ strictOptions: true }).keyspace("shop");
  assert.is((await kvErrorOf(shop.get("k", 1 as never))).code, "bad_request");
  assert.is((await kvErrorOf(clientWith({}).get("k", 1 as never))).code, "forbidden");
});

test("a deletion rejects a guard that it would ignore", () =>
  withStore(async (kv) => {
    const { revision } = await kv.put("r/a", "1");
    const typed = kv.typed(json());
    const { signal } = new AbortController();
    const assertRejected = async (call: () => Promise<unknown>, name: string): Promise<void> => {
      const { code, field, outcome } = await kvErrorOf((async () => call())());
      assert.equal([code, field, outcome], ["bad_request", name, "not_applied"]);
    };
    const ofKeys = [kv, typed].flatMap((store) => [
      (options: never) => store.delete("r/a", options),
      (options: never) => store.getAndDelete("r/a", options),
      (options: never) => store.deleteRange({ prefix: "r/" }, options),
    ]);
    for (const call of [
      ...ofKeys,
      (options: never) => kv.txn().do({ op: "delete", key: "r/a" }).commit(options),
      (options: never) => kv.objects("r").delete("a", options),
      (options: never) => kv.series.delete("a", options),
    ]) {
      for (const name of ["dryRun", "dry_run", "ifRevision", "expectedVersion"]) {
        await assertRejected(() => call({ [name]: 1 } as never), name);
        await assertRejected(() => call({ signal, [name]: 1 } as never), name);
      }
    }
    for (const call of ofKeys) {
      await assertRejected(() => call(revision as never), "options");
      await assertRejected(() => call({ revision } as never), "revision");
    }
    await assertRejected(() => kv.deleteRange({ prefix: "r/", dryRun: true } as never), "dryRun");
    assert.is((await kv.get("r/a"))?.revision, revision);
  }));

test("a deletion continues with a guard that is off, with the index of `map`, and with the options of another call", async () => {
  const harmless: ((kv: Client) => unknown)[] = [
    (kv) => kv.delete("k", { dryRun: false, revision: undefined, iframe: 1 } as never),
    (kv) => kv.deleteRange({ prefix: "k", revision: 5 } as never),
    (kv) => kv.delete("k", { level: "local", revision: 5 } as never),
    (kv) => kv.delete("k", { signal: new AbortController().signal, revision: 5 } as never),
    (kv) => ["k"].map(kv.delete.bind(kv) as never)[0],
    (kv) => ["k"].map(kv.getAndDelete.bind(kv) as never)[0],
    (kv) => {
      const typed = kv.typed(json());
      return ["k"].map(typed.delete.bind(typed) as never)[0];
    },
  ];
  for (const call of harmless) assert.is((await caller(call).errorWith({})).code, "forbidden");
});

test("a deletion takes numbers that count up from 0 for indexes, and rejects other numbers", async () => {
  for (const method of ["delete", "getAndDelete", "deleteRange"] as const) {
    for (const isTyped of [false, true]) {
      const target = method === "deleteRange" ? { prefix: "k" } : "k";
      const call = (kv: Client, index: never) =>
        (isTyped ? kv.typed(json()) : kv)[method](target as never, index);
      const { errorWith, warnings } = caller(call);
      assert.match((await errorWith(1)).message, `(each) => kv.${method}(each)`);
      // Two loops run at the same time.
      for (const index of [0, 1, 0, 2, 1, 3]) assert.is((await errorWith(index)).code, "forbidden");
      for (const other of [5, 6, -1, 0.5, NaN])
        assert.is((await errorWith(other)).code, "bad_request");
      assert.is(warnings.length, 1);
      assert.is((await caller(call, { strictOptions: true }).errorWith(0)).code, "bad_request");
    }
  }
});

test("the warning about an option of Redis or BullMQ names the right option", async () => {
  for (const [method, options, advice] of [
    ["put", { ttl: "1m", nx: true }, 'use `ifNoneMatch: "*"`'],
    ["put", { ttl: "1m", XX: true }, 'use `ifMatch: "*"`'],
    ["put", { EX: 60, ifNoneMatch: "*" }, 'use `ttl` with a unit, such as "60s"'],
    ["update", { px: 60 }, "use `ttl`"],
    ["put", { KEEPTTL: true, ifMatch: "*" }, 'use `ttl: "keep"`'],
    ["put", { EXAT: 60, ifMatch: "*" }, "use `expiresAt` with a Date"],
    ["update", { PXAT: 60 }, "use `expiresAt`"],
    ["keys", { limit: 2, offset: 2 }, "use `after` with the last key"],
    ["jobs.add", { jobId: 7 }, "use `id`"],
    ["jobs.add", { to: "ada", id: 7 }, "the data of a job belongs in the first argument"],
    ["get", { EX: 60 }, "`EX`; its options"],
  ] as const) {
    const { warnings, errorWith } = caller(calls[method] ?? ((kv, given) => kv.keys(given).next()));
    await errorWith(options);
    assert.match(warnings.join(), advice);
  }
});

test("`incr` says how to give its key a date", async () => {
  const warnings: string[] = [];
  const run = async (kv: Client) =>
    void (await kv.incr("k", 1, { expiresAt: new Date() } as never));
  await withStore(run, { warn: (text) => void warnings.push(text) });
  assert.match(warnings.join(), /ignores.*`expiresAt`.*no date.*`touch`/);
  assert.is((await kvErrorOf(withStore(run, { edition: 2027 }))).field, "expiresAt");
});

test.run();
