/** The delivery of an outgoing call, in every order of the steps of two deliverers. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { plainView, Transaction, type TransactionJson } from "../../client/keys/transaction.ts";
import {
  callWrites,
  recordKey,
  storedCallIn,
  type CallTarget,
  type StoredCall,
} from "../../client/objects/call-rows.ts";
import { deliverOutgoing } from "../../client/objects/delivery.ts";
import { KvError } from "../../client/values/error.ts";
import { shardKeyOf } from "../../client/wire/shard-key.ts";

const kind = { name: "account", sendsTo: ["{mail}"] };
const place = { kind: "account", id: "ada", type: "outgoing", name: "7" } as const;
const bob = { kind: "account", id: "bob" };
const job = { queue: "{mail}", value: "{}", delayMs: 0 };
const message = { at: 5, method: "deposit", args: [50] };

type Part = { readonly key?: string; readonly op?: string; readonly queue?: string } & {
  readonly [field: string]: unknown;
};

/** Keys with revisions. A receiver takes each message or job at once, so that a second one cannot hide behind the first. */
class Shards {
  readonly rows = new Map<string, { value: string; revision: number; expires: boolean }>();
  readonly arrivals: unknown[] = [];
  #revision = 0;

  constructor(call: StoredCall, delayMs = 0) {
    this.change(call, delayMs);
  }

  get record(): StoredCall | null {
    return storedCallIn(this.rows.get(recordKey(place))?.value ?? "");
  }

  change(after: StoredCall | null, delayMs = 0): void {
    this.#revision++;
    for (const write of callWrites(place, { before: this.record, after, delayMs }))
      this.#execute({ ...write });
  }

  expire(): void {
    for (const [key, { expires }] of this.rows) if (expires) this.rows.delete(key);
  }

  commit(json: TransactionJson): unknown {
    const parts = [...json.if, ...json.then, ...json.else] as Part[];
    const shardKeys = parts.map(({ key, queue }) => shardKeyOf(key ?? `${queue}/`, 2));
    assert.is(new Set(shardKeys).size, 1);
    const succeeded = (json.if as Part[]).every(({ key = "", revision, exists }) =>
      exists === undefined
        ? revision === (this.rows.get(key)?.revision ?? 0)
        : exists === this.rows.has(key),
    );
    const operations = (succeeded ? json.then : json.else) as Part[];
    const revision = operations.some(({ op }) => op !== "get") ? ++this.#revision : 0;
    return { succeeded, revision, results: operations.map((part) => this.#execute(part)) };
  }

  #execute({ op, key = "", value, ttl }: Part): unknown {
    const revision = this.#revision;
    if (op === "get") return this.rows.has(key) ? { key, ...this.rows.get(key) } : null;
    if (op === "delete") this.rows.delete(key);
    else if (op === "addJob" || key.endsWith("///{account/bob}/message/7"))
      this.arrivals.push(JSON.parse(String(value)));
    else if (!key.includes("due.call."))
      this.rows.set(key, { value: String(value), revision, expires: ttl !== undefined });
    return { revision };
  }
}

const deliver = (send: (json: TransactionJson) => Promise<unknown>) =>
  deliverOutgoing({ txn: () => new Transaction(send, plainView) }, kind, place);
const deliverIn = (shards: Shards) => deliver(async (json) => shards.commit(json));

/** A deliverer that stands still before each transaction. */
class Deliverer {
  readonly answers: unknown[] = [];
  /** Executes the next transaction. Null after the last one. */
  #next: (() => void) | null = null;
  #stopped = Promise.withResolvers<void>();

  async start(shards: Shards): Promise<this> {
    const stop = (next: (() => void) | null): void => {
      this.#next = next;
      this.#stopped.resolve();
    };
    const send = async (json: TransactionJson): Promise<unknown> => {
      await new Promise<void>(stop);
      this.answers.push(shards.commit(json));
      return this.answers.at(-1);
    };
    deliver(send).then(
      () => stop(null),
      (error: unknown) => this.#stopped.reject(error),
    );
    await this.#stopped.promise;
    return this;
  }

  get hasEnded(): boolean {
    return this.#next === null;
  }

  step(): Promise<void> {
    this.#stopped = Promise.withResolvers();
    this.#next?.();
    return this.#stopped.promise;
  }
}

/** `0` and `1` are steps of a deliverer. */
type Move = 0 | 1 | "expire" | "put off";

async function played(to: CallTarget, moves: readonly Move[]) {
  const shards = new Shards({ ...message, to });
  const both = [await new Deliverer().start(shards), await new Deliverer().start(shards)] as const;
  for (const move of moves) {
    const { record } = shards;
    if (move === "expire") shards.expire();
    else if (move !== "put off") await both[move].step();
    else if (record !== null) shards.change({ ...record, at: record.at + 1_000 });
  }
  return { shards, both };
}

/** Visits each state that the deliverers can reach, if `other` happens at most once. Returns their number. */
async function explore(to: CallTarget, other: Move): Promise<number> {
  const seen = new Set<string>();
  const paths: Move[][] = [[]];
  for (const moves of paths) {
    const { shards, both } = await played(to, moves);
    const answers = both.map((each) => JSON.stringify(each.answers)).toSorted();
    const state = JSON.stringify([[...shards.rows], answers, moves.includes(other)]);
    if (seen.has(state)) continue;
    seen.add(state);
    for (const at of [0, 1] as const) if (!both[at].hasEnded) paths.push([...moves, at]);
    if (!moves.includes(other)) paths.push([...moves, other]);
    // Both deliverers die here, and a third one comes days later.
    shards.expire();
    await deliverIn(shards);
    assert.equal([moves, shards.arrivals], [moves, ["queue" in to ? {} : message]]);
    assert.equal([moves, [...shards.rows.keys()]], [moves, []]);
  }
  return seen.size;
}

test("a message arrives once and leaves no key, wherever deliverers pause until the receipt expires", async () => {
  assert.ok((await explore(bob, "expire")) > 300);
});

test("a job arrives once and leaves no key, wherever a runner puts off its record", async () => {
  assert.ok((await explore(job, "put off")) > 300);
});

test("a deliverer removes the receipt of a call that is discarded meanwhile", async () => {
  for (let steps = 1; steps < 7; steps++) {
    const { shards, both } = await played(bob, Array<Move>(steps).fill(0));
    shards.change(null);
    while (!both[0].hasEnded) await both[0].step();
    assert.equal([steps, shards.rows.size, shards.arrivals.length], [steps, 0, Number(steps > 2)]);
  }
});

test("a call waits for its delay key, and a failed call is left alone", async () => {
  const shards = new Shards({ ...message, to: bob }, 1_000);
  assert.equal([(await deliverIn(shards)).is, shards.arrivals], ["early", []]);
  shards.expire();
  assert.equal([(await deliverIn(shards)).is, shards.arrivals], ["done", [message]]);
  assert.is((await deliverIn(shards)).is, "gone");
  assert.is((await deliverIn(new Shards({ ...message, to: bob, isFailed: true }))).is, "gone");
});

test("a record reaches only the own kind and the names in sendsTo", async () => {
  const targets = [
    [{ ...bob, kind: "bank" }, "lacking"],
    [{ ...job, queue: "account" }, "lacking"],
    [{ ...bob, ...job, queue: "other" }, "lacking"],
    [{ ...bob, id: "bob}/alarm" }, "thrown"],
    ["bob", "thrown"],
    [undefined, "thrown"],
  ] as const;
  for (const [to, end] of targets) {
    const shards = new Shards({ ...message, to: to as CallTarget });
    assert.equal([(await deliverIn(shards)).is, shards.rows.size, shards.arrivals], [end, 2, []]);
  }
});

test("an outage uses no try, but a rejection by the receiver's shard does", async () => {
  const failing = (code: "no_leader" | "no_space" | "bad_request") => {
    const shards = new Shards({ ...message, to: job });
    const fired = deliver(async (json) => {
      if (json.if.length > 0) throw new KvError(code, code);
      return shards.commit(json);
    });
    return fired.then(({ is }) => is, String);
  };
  assert.equal(
    await Promise.all((["no_leader", "no_space", "bad_request"] as const).map(failing)),
    ["KvError: no_leader", "KvError: no_space", "thrown"],
  );
});

test.run();
