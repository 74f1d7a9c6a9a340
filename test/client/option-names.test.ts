/** No call ignores an option silently. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, type Client, type connect, type Job, type Jobs } from "../../client/client.ts";
import type { KindObjects, Series, Transaction } from "../../client/client.ts";
import type { ObjectRows } from "../../client/objects/kind.ts";
import type { optionNames } from "../../client/requests/option-names.ts";
import type { Service } from "../../node/service/service.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem } from "./fake-server.ts";

type Table = typeof optionNames;
type OptionsOf<F extends (...args: never) => unknown> =
  Required<Parameters<F>> extends [...unknown[], infer Last] ? NonNullable<Last> : never;
type Methods = Omit<Client, "mirror"> &
  Record<"connect", typeof connect> &
  Pick<Transaction, "commit"> &
  Pick<Service, "changes"> & { [M in keyof Jobs as `jobs.${M}`]: Jobs[M] } & {
    [M in keyof Series as `series.${M}`]: Series[M];
  } & { [M in keyof KindObjects as `objects.${M}`]: KindObjects[M] } & {
    "job.giveBack": Job["giveBack"];
    "rows.list": ObjectRows["list"];
  };
type Missing = {
  [M in keyof Table & keyof Methods]: Exclude<keyof OptionsOf<Methods[M]>, Table[M][number]>;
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
  "jobs.add": (kv, options) => kv.jobs("q").add("v", options),
  "jobs.take": (kv, options) => kv.jobs("q").take(options),
  "jobs.work": (kv, options) => kv.jobs("q").work(() => {}, options),
  "objects.list": (kv, options) => kv.objects("k").list(options).next(),
  "objects.rows": (kv, options) => kv.objects("k").rows("a", options).next(),
  "objects.delete": (kv, options) => kv.objects("k").delete("a", options),
  "series.get": (kv, options) => kv.series.get("a", options),
  "series.list": (kv, options) => kv.series.list("", options).next(),
  "series.delete": (kv, options) => kv.series.delete("a", options),
  "a typed update": (kv, options) => kv.typed(json()).update("k", () => 1, options),
  "a typed deletion": (kv, options) => kv.typed(json()).deleteRange(options),
  "a typed watch": (kv, options) => kv.typed(json()).watch(options).next(),
};

for (const [name, call] of Object.entries(calls)) {
  test(`${name}: an unknown option is refused, and beside a known one it gets one warning`, async () => {
    const warnings: string[] = [];
    const { kv, asked } = fakeClient(() => problem(403, "forbidden"), {
      warn: (text) => warnings.push(text),
    });
    const errorWith = (options: object) => kvErrorOf((async () => call(kv, options as never))());
    const { code, field, message } = await errorWith({ dealy: "1h" });
    assert.equal([code, field, asked.length], ["bad_request", "dealy", 0]);
    assert.match(message, "there is no option `dealy`");
    for (let times = 0; times < 2; times++) {
      const shared = { dealy: "1h", signal: undefined, prefix: undefined };
      assert.is((await errorWith(shared)).code, "forbidden");
    }
    assert.not.match(JSON.stringify(asked), "dealy");
    assert.is(warnings.length, 1, warnings.join("\n"));
    assert.match(String(warnings[0]), "ignores the option `dealy`; its options are ");
  });
}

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

test.run();
