/** Every kind of read, and every write that returns values, needs room for its response. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ReplicaStore } from "../../../server/app/replica-store.ts";
import { defaultLimits } from "../../../server/limits.ts";
import type {
  TransactionCommand,
  TransactionOperation,
} from "../../../server/state/commands/transaction.ts";
import type { Result } from "../../../server/store/failure.ts";
import { rangeOf } from "../../../server/store/options.ts";
import { noResponseRoom } from "../../../server/budget/response-budget.ts";
import { SimulatedNodes } from "../nodes-scene.ts";
import { storeOf, untilSettled } from "../simulated-store.ts";

const transaction = (...then: TransactionOperation[]): TransactionCommand => ({
  op: "transaction",
  conditions: [],
  then,
  otherwise: [],
});

const put = { op: "put", key: "mark", value: new Uint8Array(1), contentType: null } as const;

/** The first key of each prefix is small, so a read that stops early would look complete. */
const requests: Record<string, (store: ReplicaStore, prefix: string) => Promise<Result<object>>> = {
  get: (store, prefix) => store.get(`${prefix}2`),
  "local get": (store, prefix) => store.get(`${prefix}2`, { level: "local" }),
  batch: (store, prefix) => store.getMany([`${prefix}1`, `${prefix}2`]),
  list: (store, prefix) => store.list({ prefix }),
  queries: (store, prefix) => store.queryEach([transaction({ op: "get", key: `${prefix}2` })]),
  transaction: (store, prefix) =>
    store.transact(transaction({ op: "range", range: rangeOf({ prefix }), limit: 10 })),
  "transaction that writes": (store, prefix) =>
    store.transact(transaction(put, { op: "range", range: rangeOf({ prefix }), limit: 10 })),
  touch: (store, prefix) => store.atomic({ op: "touch", key: `${prefix}2`, ttlMs: 1e9 }),
};

async function fullNode() {
  const nodes = new SimulatedNodes({ count: 1 });
  const store = storeOf(nodes, nodes.awaitLeader());
  const sizes = { "large/1": 1, "large/2": 100_000, "small/1": 1, "small/2": 10_000 };
  for (const [key, bytes] of Object.entries(sizes)) {
    await untilSettled(nodes, store.put(key, new Uint8Array(bytes)));
  }
  const charge = store.responses.charge(null);
  charge.set(defaultLimits.responseBytesMax / 2);
  return { nodes, store, charge };
}

for (const [name, request] of Object.entries(requests)) {
  test(`${name}: a large response waits for room, and small responses pass`, async () => {
    const { nodes, store, charge } = await fullNode();
    const waiting = [1, 2, 3].map(() => request(store, "large/"));
    assert.ok((await untilSettled(nodes, request(store, "small/"))).ok);
    assert.is(store.responses.waitingCount, 3);
    charge.set(0);
    for (const answer of await untilSettled(nodes, Promise.all(waiting))) {
      const lengths: number[] = [];
      JSON.stringify(answer, (_, value: unknown) =>
        value instanceof Uint8Array ? lengths.push(value.byteLength) : value,
      );
      assert.ok(lengths.includes(100_000), "the response is whole");
    }
    assert.is(store.responses.bytes, 0);
  });
}

test("a write whose result finds no room is not applied", async () => {
  const { nodes, store } = await fullNode();
  const asked = transaction(put, { op: "get", key: "large/2" });
  const answer = await untilSettled(nodes, store.transact(asked));
  assert.equal(answer, { ...noResponseRoom, outcome: "not_applied" });
  const mark = await untilSettled(nodes, store.get("mark"));
  assert.is(mark.ok && mark.row, null);
});

test("the rejection comes before a client with the default timeout leaves one of three nodes", async () => {
  const { nodes, store } = await fullNode();
  const startMs = nodes.time.nowMs;
  assert.equal(await untilSettled(nodes, store.get("large/2")), noResponseRoom);
  assert.ok(nodes.time.nowMs - startMs < 10_000 / 3);
});

const large = { ...put, key: "new/1", value: new Uint8Array(100_000) } as const;

test("a large write that returns only a small value does not wait", async () => {
  const { nodes, store } = await fullNode();
  const range = { op: "range", range: rangeOf({ prefix: "small/" }), limit: 10 } as const;
  const asked = transaction(large, put, { op: "get", key: put.key }, range);
  assert.ok((await untilSettled(nodes, store.transact(asked))).ok);
});

const third = { ...large, value: new Uint8Array(30_000) };
const returningOwnValues: Record<string, TransactionCommand> = {
  get: transaction(large, { op: "get", key: large.key }),
  append: transaction({ op: "append", key: large.key, value: large.value }),
  range: transaction(...[1, 2, 3].map((at) => ({ ...third, key: `new/${at}` })), {
    op: "range",
    range: rangeOf({ prefix: "new/" }),
    limit: 10,
  }),
};

for (const [name, asked] of Object.entries(returningOwnValues)) {
  test(`${name}: a write that returns its own large values needs room`, async () => {
    const { nodes, store } = await fullNode();
    const answer = await untilSettled(nodes, store.transact(asked));
    assert.is(answer.ok || answer.detail, noResponseRoom.detail);
  });
}

test.run();
