/** What the compiler knows of results. A wrong type fails the type check, before any test runs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json } from "../../client/client.ts";
import type {
  Client,
  Codec,
  Entry,
  Integer,
  Jobs,
  JoinedTransaction,
  KvError,
  Mirror,
  Operation,
  OperationResult,
  Transaction,
  TransactionResult,
  TypedEntry,
} from "../../client/client.ts";
import { kvErrorOf } from "./errors.ts";
import { withStore } from "./store.ts";

type IsAny<A> = 0 extends 1 & A ? true : false;
type Same<A, B> = IsAny<A> extends true ? false : [A, B] extends [B, A] ? true : false;

/** Compiles only if the type of `value` is exactly `Expected`. */
const typed = <Expected>() => ({
  is: <Actual>(_value: Actual, _same: Same<Actual, Expected>): void => {},
});

test("results of a transaction have the types of their operations", () =>
  withStore(async (kv) => {
    const { results, succeeded } = await kv
      .txn()
      .do({ op: "put", key: "a", value: "1" }, { op: "get", key: "a" })
      .do({ op: "incr", key: "n" })
      .commit();
    const [put, got, sum] = results;
    typed<number>().is(put.revision, true);
    typed<Entry | undefined>().is(got.entry, true);
    typed<Integer>().is(sum.value, true);
    assert.equal([succeeded, got.entry?.text(), sum.value], [true, "1", 1]);
  }));

test("`tx` has the types of its stores, indexes and queues", () =>
  withStore(async (kv) => {
    type User = { age: number };
    const [users, queue] = [kv.typed(json<User>(), "u/"), kv.jobs("q", json<number>())];
    const byAge = users.index(["age"]);
    await byAge.create();
    const result = await kv.transact(async (tx) => {
      typed<User | undefined>().is(await tx.get(users, "a"), true);
      typed<TypedEntry<User>[]>().is(await tx.list(users, { prefix: "a" }), true);
      typed<TypedEntry<User>[]>().is(await tx.list(byAge, { equals: [7], limit: 1 }), true);
      const wrong = () => {
        // @ts-expect-error: the field is a number
        void tx.list(byAge, { equals: ["7"] });
        // @ts-expect-error: the value lacks `age`
        tx.put(users, "a", {});
        // @ts-expect-error: the queue takes numbers
        tx.add(queue, "7");
      };
      return wrong.length;
    });
    typed<number>().is(result, true);
    typed<undefined>().is(await kv.transact((tx) => tx.do({ op: "incr", key: "n" })), true);
    assert.is(result, 0);
  }));

test("with conditions, `succeeded` tells which results there are", () =>
  withStore(async (kv) => {
    const run = () =>
      kv
        .txn()
        .when({ key: "a", exists: false })
        .do({ op: "put", key: "a", value: "1" })
        .otherwise({ op: "get", key: "a" }, { op: "delete", key: "a" })
        .commit();
    const first = await run();
    if (first.succeeded) typed<number>().is(first.results[0].revision, true);
    else assert.unreachable();
    const second = await run();
    if (second.succeeded) assert.unreachable();
    else assert.equal([second.results[0].entry?.text(), second.results[1].deleted], ["1", 1]);
  }));

test("transactions that were written without these types still compile", () =>
  withStore(async (kv) => {
    const operations: Operation[] = [{ op: "put", key: "a", value: "1" }];
    const transaction: Transaction = kv.txn();
    transaction.when({ key: "a", exists: false });
    for (const operation of operations) transaction.do(operation);
    transaction.do(...operations);
    const answer: TransactionResult = await transaction.commit();
    const all: readonly OperationResult[] = answer.results;
    assert.equal(
      answer.results.map(({ op }) => op),
      all.map(({ op }) => op),
    );
    const { succeeded, results } = await kv
      .txn()
      .when({ key: "b", exists: false })
      .do({ op: "put", key: "b", value: "" }, { op: "incr", key: "n", by: 2 })
      .otherwise({ op: "get", key: "b" })
      .commit();
    const [, stock] = results;
    assert.is(succeeded && stock?.op === "incr" ? stock.value : null, 2);
  }));

test("a wrong operation does not compile", () => {
  const wrong = (kv: Client): unknown[] => [
    // @ts-expect-error No operation has this name.
    kv.txn().do({ op: "gett", key: "a" }),
    // @ts-expect-error An option with a typing error would be ignored.
    kv.txn().do({ op: "put", key: "a", value: "1", tttl: "1s" }),
    // @ts-expect-error A value is text or bytes.
    kv.txn().do({ op: "put", key: "a", value: 1 }),
    // @ts-expect-error Only stores of numbers can count.
    kv.typed(json<string>()).incr("a"),
  ];
  assert.type(wrong, "function");
});

test("typed stores have typed transactions", () =>
  withStore(async (kv) => {
    const users = kv.typed(json<{ age: number }>(), "user/");
    await users.put("ada", { age: 36 });
    const { succeeded, results } = await users
      .txn()
      .when({ key: "ada", value: { age: 36 } })
      .do(
        { op: "put", key: "bob", value: { age: 4 } },
        { op: "get", key: "bob" },
        { op: "range", prefix: "a" },
        { op: "deleteRange", start: "a", end: "b" },
      )
      .commit();
    assert.ok(succeeded);
    const [, bob, some, deleted] = results;
    typed<TypedEntry<{ age: number }> | undefined>().is(bob.entry, true);
    assert.equal([bob.entry?.key, bob.entry?.value.age], ["bob", 4]);
    assert.equal([some.entries[0]?.key, some.entries[0]?.value.age], ["ada", 36]);
    assert.is(deleted.deleted, 1);
    assert.is((await kv.get("user/bob"))?.contentType, "application/json");
  }));

/** Only the compiler checks this function. */
export async function typesOfJoinedTransactions(kv: Client): Promise<unknown[]> {
  const [ages, names] = [kv.typed(json<number>(), "age/"), kv.typed(json<string>(), "name/")];
  const mails = kv.jobs("mail", json<{ to: string }>());
  const get = { op: "get", key: "a" } as const;
  const inner = () =>
    names
      .txn()
      .do(get)
      .and(mails.adding({ to: "a" }));
  const plain = await ages.txn().do(get).and(inner()).and(kv.txn().do(get)).and(inner()).commit();
  typed<true>().is(plain.succeeded, true);
  typed<6>().is(plain.results.length, true);
  typed<TypedEntry<number> | undefined>().is(plain.results[0].entry, true);
  typed<TypedEntry<string> | undefined>().is(plain.results[1].entry, true);
  typed<boolean | undefined>().is(plain.results[2].added, true);
  typed<Entry | undefined>().is(plain.results[3].entry, true);
  typed<TypedEntry<string> | undefined>().is(plain.results[4].entry, true);

  const claim = ages.txn().when({ key: "a", exists: false }).otherwise(get);
  const job = await mails.take();
  for (const done of [await inner().and(claim).commit(), await job?.commit(inner().and(claim))]) {
    if (done === undefined) continue;
    if (done.succeeded) typed<TypedEntry<string> | undefined>().is(done.results[0].entry, true);
    else typed<TypedEntry<number> | undefined>().is(done.results[0].entry, true);
  }

  let any: JoinedTransaction = inner();
  for (const to of ["a", "b"]) any = any.and(mails.adding({ to })).and(claim);
  typed<boolean>().is((await any.commit()).succeeded, true);

  // A released program may give its transactions a wider type, and replace some of their methods.
  const wide: Transaction[] = [
    kv.txn().do(get),
    kv.txn().when({ key: "a", revision: 1 }).otherwise(get),
  ];
  const replaced: Pick<Transaction, "commit"> = {
    commit: async () => ({ succeeded: true, results: [], revision: 1 }),
  };
  return [
    wide.map((part) => inner().and(part)),
    replaced,
    // @ts-expect-error A key of a joined transaction would have no store.
    inner().do(get),
    // @ts-expect-error An operation is no part.
    ages.txn().and(get),
    // @ts-expect-error `add` sends its job at once.
    ages.txn().and(mails.add({ to: "a" })),
    // @ts-expect-error The value has another type.
    mails.adding({ to: 1 }),
    // @ts-expect-error `commit` takes the signal.
    mails.adding({ to: "a" }, { signal: AbortSignal.abort() }),
  ];
}

test("a schema gives a codec its type, and rejects other values with the reason", () =>
  withStore(async (kv) => {
    const codec = json(z.object({ name: z.string(), tags: z.array(z.string()).default([]) }));
    typed<Codec<{ name: string; tags: string[] }>>().is(codec, true);
    const users = kv.typed(codec, "user/");
    await kv.put("user/1", '{"name":"Ada"}');
    await kv.put("user/2", '{"name":"Bob","tags":[7]}');
    assert.equal((await users.get("1"))?.value, { name: "Ada", tags: [] });
    const { code, cause } = await kvErrorOf(users.get("2"));
    assert.is(code, "undecodable");
    assert.match(String(cause), /tags\.0: /);
    const later = json(z.string().refine(async () => true));
    assert.throws(() => later.decode(new TextEncoder().encode('"a"')), /asynchronously/);
    const checked: Codec<number> = json((value) => Number(value));
    const bare: Codec<{ a: 1 }> = json<{ a: 1 }>();
    assert.equal([checked.decode(new Uint8Array([49])), bare.contentType], [1, json().contentType]);
  }));

test("the type of a change tells whether there is a value", () =>
  withStore(async (kv) => {
    const numbers = kv.typed(json<number>(), "n/");
    const mirror = await numbers.mirror();
    const seen: unknown[] = [];
    mirror.subscribe((changes) => {
      for (const change of changes) if (change.type === "put") seen.push(change.entry.value + 1);
    });
    const { revision } = await numbers.put("a", 1);
    await mirror.reached(revision);
    for await (const change of numbers.watch({ since: revision - 1 })) {
      if (change.type === "put") seen.push(change.value + 2);
      else typed<undefined>().is(change.value, true);
      break;
    }
    assert.equal(seen, [2, 3]);
  }));

test("mirrors and errors have types", () =>
  withStore(async (kv) => {
    const mirror = await kv.typed(json<number>()).mirror();
    typed<Mirror<TypedEntry<number>>>().is(mirror, true);
    typed<KvError | undefined>().is(mirror.get("a")?.error, true);
    typed<Mirror>().is(await kv.mirror(), true);
  }));

/** Only the compiler checks this function. */
export async function typesOfJobs(kv: Client): Promise<void> {
  const sums = kv.jobs("sum", json<number[]>(), json<number>());
  typed<number>().is(await (await sums.add([1])).result(), true);
  await sums.work((job) => typed<number[]>().is(job.value, true));
  // @ts-expect-error -- the result has another type
  await sums.work(() => "1");
  // @ts-expect-error -- the value has another type
  await sums.add("1");
  typed<Jobs>().is(kv.jobs("a"), true);
}

test.run();
