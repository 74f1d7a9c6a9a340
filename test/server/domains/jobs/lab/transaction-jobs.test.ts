/** The operation `addJob`: a job exists if and only if its transaction was executed. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, KvError, type Client, type Operation } from "../../../../../client/client.ts";
import { simulate } from "../../../../../lab/simulate.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const mail = { op: "addJob", queue: "mail", value: "to Ada" } as const;

async function errorOf(call: Promise<unknown>): Promise<KvError> {
  const error = await call.then(
    () => null,
    (thrown: unknown) => thrown,
  );
  assert.ok(KvError.is(error), `the call has ended with ${String(error)}`);
  return error;
}

const takenText = async (kv: Client, queue = "mail"): Promise<string | undefined> =>
  (await kv.jobs(queue).take())?.text();

test("only the side that is executed adds its jobs, in their order, and each operation has one result", () =>
  simulate({ seeds: 1 }, async ({ kv }) => {
    const order = () =>
      kv
        .txn()
        .when({ key: "order", exists: false })
        .do(
          mail,
          { op: "incr", key: "order" },
          { ...mail, value: Uint8Array.of(0x62), contentType: "text/x" },
        )
        .otherwise({ ...mail, queue: "doubles" }, { op: "incr", key: "order", by: 5 })
        .commit();
    const first = await order();
    const added = { op: "addJob", revision: first.revision };
    assert.equal(first.results, [added, { op: "incr", value: 1 }, added]);
    assert.equal(await kv.jobs("doubles").count(), { due: 0, later: 0 });
    const { results, revision } = await order();
    assert.equal(results, [
      { op: "addJob", revision },
      { op: "incr", value: 6 },
    ]);
    assert.is(await takenText(kv), "to Ada");
    const second = await kv.jobs("mail").take();
    assert.equal([second?.text(), second?.contentType, second?.attempt], ["b", "text/x", 1]);
    assert.equal([await takenText(kv), await takenText(kv, "doubles")], [undefined, "to Ada"]);
  }));

test("a taker that waits on another node gets the job at once, or after its delay", () =>
  simulate({ seeds: 2 }, async (lab) => {
    for (const delay of [0, 2_000]) {
      const taking = lab.nodes[0]?.kv.jobs("mail").take({ wait: "1m" });
      await lab.sleep("300ms");
      const startMs = lab.now;
      await lab.nodes[1]?.kv
        .txn()
        .do({ ...mail, delay })
        .commit();
      const job = await taking;
      const waitedMs = lab.now - startMs;
      assert.ok(
        job !== undefined && waitedMs > delay - 20 && waitedMs < delay + 100,
        `${waitedMs} ms`,
      );
      await job.finish();
    }
  }));

test("the pauses and the keys for a failure are those that the operation had at the call", () =>
  simulate({ seeds: 1 }, async ({ kv }) => {
    const [retry, keysIfFailed] = [[] as string[], ["mail/lost"]];
    const transaction = kv.txn().do({ ...mail, retry, keysIfFailed });
    retry.push("1h");
    keysIfFailed.pop();
    await transaction.commit();
    await (await kv.jobs("mail").take())?.giveBack();
    assert.is((await kv.get("mail/lost"))?.text(), "to Ada");
  }));

test("a transaction that is repeated with its idempotency key adds one job, on whichever node", () =>
  simulate({ seeds: 2 }, async (lab) => {
    const send = (kv: Client) =>
      kv.txn().do(mail, { op: "incr", key: "n" }).commit({ idempotencyKey: "order 7" });
    const together = await Promise.all(lab.nodes.map(({ kv }) => send(kv)));
    lab.leader.kill();
    await lab.sleep("3s");
    const later = await send(lab.kv);
    assert.equal(together, [later, later, later]);
    assert.equal(await lab.kv.jobs("mail").count(), { due: 1, later: 0 });
  }));

test("a wrong job or an impossible operation is named by its place, and nothing is written", () =>
  simulate({ seeds: 1 }, async ({ kv }) => {
    await kv.put("text", "a");
    const cases: readonly (readonly [readonly object[], string, string])[] = [
      [[{ ...mail, queue: "" }], "bad_request", "do[0].queue"],
      [[{ ...mail, queue: ".." }], "bad_request", "do[0].queue"],
      [[{ ...mail, queue: undefined }], "bad_request", "do[0].queue"],
      [[mail, { ...mail, dealy: "1s" }], "bad_request", "do[1].dealy"],
      [[{ ...mail, delay: "soon" }], "bad_request", "delay"],
      [[{ ...mail, retry: "1s" }], "bad_request", "retry"],
      [[{ ...mail, value: 7 }], "bad_request", "value"],
      [[{ ...mail, keysIfFailed: ["other/1"] }], "bad_request", "do[0].keysIfFailed"],
      [[mail, mail, { op: "incr", key: "text" }], "conflict", "do[2].key"],
    ];
    for (const [operations, code, field] of cases) {
      const error = await errorOf(
        kv
          .txn()
          .do(...(operations as Operation[]))
          .commit(),
      );
      assert.equal(
        [error.code, error.field, error.outcome],
        [code, field, "not_applied"],
        `${error.field}: ${error.message}`,
      );
    }
    const many = (length: number) =>
      kv
        .txn()
        .do(...Array.from({ length }, () => mail))
        .commit();
    assert.match(
      (await errorOf(many(65))).message,
      "130 operations, because each job counts as two",
    );
    assert.equal([await kv.count({ prefix: "" }), await leftOfQueue(kv, "mail")], [1, 0]);
    assert.is((await many(64)).results.length, 64);
    assert.equal(await kv.jobs("mail").count(), { due: 64, later: 0 });
  }));

test("with shards, the queue has the shard key of the other keys", () =>
  simulate({ seeds: 1, keyspace: { shards: 4 } }, async ({ kv }) => {
    for (const id of ["a", "b", "c", "d"]) {
      const queue = `{cart/${id}}mail`;
      await kv
        .txn()
        .do({ ...mail, queue }, { op: "put", key: `cart/${id}`, value: "" })
        .commit();
      assert.is(await takenText(kv, queue), "to Ada");
    }
    const apart = kv.txn().do({ op: "delete", key: "cart/a" }, { ...mail, queue: "{mail}" });
    const { code, message } = await errorOf(apart.commit());
    assert.is(code, "cross_shard");
    assert.match(message, '"cart/a" and the queue "{mail}" have different shard keys');
    const error = await errorOf(kv.txn().do(mail).commit());
    assert.equal([error.code, error.outcome], ["cross_shard", "not_applied"]);
    assert.match(error.message, 'the name of a queue needs a whole shard key, and "mail" has none');
  }));

test("a typed store adds the job as it is", () =>
  simulate({ seeds: 1 }, async ({ kv }) => {
    await kv
      .typed(json<number>(), "users/")
      .txn()
      .do({ op: "put", key: "ada", value: 1 }, mail)
      .commit();
    assert.equal([(await kv.get("users/ada"))?.text(), await takenText(kv)], ["1", "to Ada"]);
  }));

test.run();
