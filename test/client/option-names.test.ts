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
    [M in keyof FieldIndex<Entry> & string as `index.${M}`]: FieldIndex<Entry>[M];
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

/** Adds a bound to a plain object, because a deletion needs one. */
const withPrefix = (given: object | null): object =>
  given?.constructor === Object ? { prefix: "a", ...given } : (given as object);

const calls: Readonly<Record<string, (kv: Client, options: never) => unknown>> = {
  put: (kv, options) => kv.put("k", "v", options),
  get: (kv, options) => kv.get("k", options),
  getMany: (kv, options) => kv.getMany(["k"], options),
  update: (kv, options) => kv.update("k", () => "v", options),
  delete: (kv, options) => kv.delete("k", options),
  history: (kv, options) => kv.history("k", options).next(),
  count: (kv, options) => kv.count(options),
  deleteRange: (kv, options) => kv.deleteRange({ prefix: "a" }, options),
  "the selection of deleteRange": (kv, options) => kv.deleteRange(withPrefix(options)),
  incr: (kv, options) => kv.incr("k", 1, options),
  touch: (kv, options) => kv.touch("k", "1s", options),
  getAndDelete: (kv, options) => kv.getAndDelete("k", options),
  commit: (kv, options) => kv.txn().do({ op: "get", key: "k" }).commit(options),
  transact: (kv, options) => kv.transact((tx) => tx.get(kv.typed(json()), "k"), options),
  "tx.put": (kv, options) => kv.transact((tx) => tx.put(kv.typed(json()), "k", 1, options)),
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
  "cluster.createKeyspace": (kv, options) => kv.cluster.createKeyspace("a", options),
  "cluster.backup": (kv, options) => kv.cluster.backup(options),
  "cluster.transferLeadership": (kv, options) => kv.cluster.transferLeadership(3, options),
  "jobs.add": (kv, options) => kv.jobs("q").add("v", options),
  "jobs.take": (kv, options) => kv.jobs("q").take(options),
  "jobs.work": (kv, options) => kv.jobs("q").work(() => {}, options),
  "jobs.get": (kv, options) => kv.jobs("q").get("a", options),
  "jobs.list": (kv, options) => kv.jobs("q").list("due", options).next(),
  "jobs.result": (kv, options) => kv.jobs("q").result("a", options),
  "jobs.pause": (kv, options) => kv.jobs("q").pause(options),
  "jobs.progress": (kv, options) => kv.jobs("q").progress("a", options),
  "stream.append": (kv, options) => kv.stream("s").append(1, options),
  "stream.delete": (kv, options) => kv.stream("s").delete(options),
  "stream.info": (kv, options) => kv.stream("s").info(options),
  "stream.read": (kv, options) => kv.stream("s").read(options).next(),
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
  "a typed migration": (kv, options) => kv.typed(json()).migrateAll(["a"], options),
  "a typed update": (kv, options) => kv.typed(json()).update("k", () => 1, options),
  "a typed deletion": (kv, options) => kv.typed(json(), "a/").deleteRange(options),
  "a typed watch": (kv, options) => kv.typed(json()).watch(options).next(),
};

/** Makes calls against a node that rejects every request. */
function caller(call: (kv: Client, options: never) => unknown) {
  const { kv, asked } = fakeClient(() => problem(403, "forbidden"));
  const errorWith = (options: unknown) => kvErrorOf((async () => call(kv, options as never))());
  return { asked, errorWith };
}

for (const [name, call] of Object.entries(calls)) {
  test(`${name}: an unknown option is rejected, unless it is undefined`, async () => {
    const { asked, errorWith } = caller(call);
    for (const options of [{ dealy: "1h" }, { dealy: "1h", signal: undefined }]) {
      const { code, field, message } = await errorWith(options);
      assert.equal([code, field, asked.length], ["bad_request", "dealy", 0]);
      assert.match(message, "there is no option `dealy`");
    }
    assert.is((await errorWith({ dealy: undefined, signal: undefined })).code, "forbidden");
  });

  test(`${name}: another argument in place of the options is rejected`, async () => {
    const { asked, errorWith } = caller(call);
    for (const other of [0, "dealy", true, null, ["a", "b"], () => {}, new Date()])
      assert.is((await errorWith(other)).code, "bad_request", String(other));
    assert.is(asked.length, 0);
  });
}

test("an option of another call is rejected, and so is an unknown field of an operation", async () => {
  const { kv } = fakeClient(() => problem(403, "forbidden"));
  assert.is((await kvErrorOf(kv.update("k", () => "v", { ifMatch: 7 } as never))).field, "ifMatch");
  assert.throws(() => kv.txn().do({ op: "incr", key: "k", bye: 5 } as never), /no option `bye`/);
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

test("the error about an option of Redis or BullMQ names the right option", async () => {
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
    ["get", { EX: 60 }, "`EX` in get; its options"],
  ] as const) {
    const { errorWith } = caller(calls[method] ?? ((kv, given) => kv.keys(given).next()));
    assert.match((await errorWith(options)).message, advice);
  }
});

test("`incr` says how to give its key a date", async () => {
  const { errorWith } = caller((kv, options) => kv.incr("k", 1, options));
  assert.match((await errorWith({ expiresAt: new Date() })).message, /no date.*`touch`/);
});

test.run();
