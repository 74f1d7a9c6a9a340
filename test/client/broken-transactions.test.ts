/** If a method of a transaction has thrown, the transaction lacks a part. It must not commit the rest. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, type Client, type Transaction } from "../../client/client.ts";
import { simulate } from "../../lab/simulate.ts";
import { kvErrorOf } from "./errors.ts";

const one = { nodes: 1, seeds: 1 } as const;
const debit = { op: "put", key: "debit", value: "1" } as const;

const mistakes: Readonly<Record<string, (txn: Transaction, kv: Client) => unknown>> = {
  when: (txn) => txn.when(undefined as never),
  do: (txn) => txn.do({ op: "deleteRange", prefix: undefined as never }),
  otherwise: (txn) => txn.otherwise(undefined as never),
  and: (txn) => txn.and(undefined as never),
  "the joining of a broken part": (txn, kv) => {
    const part = kv.typed(json(z.number())).txn();
    assert.throws(() => part.do({ op: "put", key: "credit", value: "one" as never }));
    return txn.and(part);
  },
};

for (const [name, mistake] of Object.entries(mistakes)) {
  test(`after ${name} has thrown, a commit changes nothing, and a new transaction commits`, () =>
    simulate(one, async ({ kv }) => {
      const txn = kv.txn().do(debit);
      assert.throws(() => mistake(txn, kv));
      await kv.jobs("q").add("");
      const job = await kv.jobs("q").take();
      assert.ok(job);
      for (const commit of [() => txn.commit(), () => job.commit(txn)]) {
        const { code, outcome, cause } = await kvErrorOf(commit());
        assert.equal([code, outcome, cause instanceof Error], ["bad_request", "not_applied", true]);
      }
      assert.is(await kv.get("debit"), undefined);
      await job.commit(kv.txn().do(debit));
      assert.is((await kv.get("debit"))?.text(), "1");
    }));
}

test("a step that catches the error of its transaction writes nothing, and fails", () =>
  simulate(one, async ({ kv }) => {
    const jobs = kv.jobs("q");
    const added = await jobs.add("", { retry: [], keepResult: "1h" });
    const stop = new AbortController();
    const working = jobs.work(
      (job) =>
        job.step("pay", (txn) => {
          txn.do(debit);
          assert.throws(() => txn.do(undefined as never));
        }),
      { signal: stop.signal, onError: () => {} },
    );
    assert.match((await kvErrorOf(added.result())).message, "`do` takes objects");
    assert.is(await kv.get("debit"), undefined);
    stop.abort();
    await working;
  }));

test.run();
