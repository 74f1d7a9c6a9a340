/** The tokens that a node knows are those in its state, after every entry. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../server/app/domains.ts";
import { hashOf, hasHash, idIn, newTokenText } from "../../../../server/api/access/token-text.ts";
import {
  storedTokenIn,
  tokenBytes,
  tokenQueue,
  TokenTable,
} from "../../../../server/api/access/token-table.ts";
import type { Command } from "../../../../server/state/commands/command.ts";
import type { Row } from "../../../../server/state/commands/row.ts";
import { transactionOf } from "../../../../server/state/commands/transaction.ts";
import type { Index } from "../../../../server/raft/entry.ts";
import { WatchedRows, type ChangeSink } from "../../../../server/state/port/changes.ts";
import { rulesIn } from "../../../../server/state/rules.ts";
import { execute } from "../../../../server/state/keys/execute.ts";
import { list } from "../../../../server/state/keys/listing.ts";
import { Random } from "../../../raft/random.ts";
import { MapRequests } from "../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../lab/state/map-rows.ts";

const stored = (name: string) => ({
  name,
  hash: hashOf(name),
  rights: { write: ["app/"] },
  madeMs: 1,
  expiresMs: 2,
});

/** A state with the table that follows it. */
class State {
  readonly table = new TokenTable();
  readonly #rows = new MapRows(new Map<string, Row>());
  readonly #requests = new MapRequests();
  #revision = 0;
  timeMs = 0;

  run(command: Command) {
    this.#revision++;
    const entry = { index: this.#revision as Index, timeMs: this.timeMs };
    const sink: ChangeSink = {
      wantsRowBefore: () => false,
      touched() {},
      flushing() {},
      changed: (change) => this.table.changed(change),
      applied() {},
      replaced() {},
    };
    const rows = new WatchedRows(this.#rows, sink);
    return execute(rows, this.#requests, {
      command,
      entry,
      rules: rulesIn({ features: ["result-codes"] }),
    });
  }

  add(id: string, ttlMs: number, value = tokenBytes(stored(`n${id}`))): void {
    const join = { op: "join", key: tokenQueue(id), value, lease: null, ttlMs, waits: false };
    this.run(transactionOf([], join as Parameters<typeof transactionOf>[1]));
  }

  get machine(): Parameters<TokenTable["load"]>[0] {
    return {
      applied: { appliedIndex: this.#revision as Index },
      lookup: (query) => list(this.#rows, query as Parameters<typeof list>[1]),
    };
  }
}

const idsIn = (table: TokenTable): string[] => [...table.all].map(({ id }) => id).sort();

test("the table has the tokens of the state, however they came and went", () => {
  const random = new Random(7);
  const state = new State();
  const living = new Map<string, number>();
  const counts = { made: 0, revoked: 0, expired: 0 };
  for (let step = 0; step < 3_000; step++) {
    const id = random.below(12).toString(16).padStart(12, "0");
    state.timeMs += random.below(20);
    const known = state.table.find(id);
    if (known !== null && random.below(3) === 0) {
      state.run(transactionOf([], { op: "leave", key: tokenQueue(id), token: known.place }));
      assert.is(known.ended.aborted, true);
      living.delete(id);
      counts.revoked++;
    } else if (known === null) {
      const ttlMs = 1 + random.below(500);
      state.add(id, ttlMs);
      living.set(id, state.timeMs + ttlMs);
      counts.made++;
    } else {
      state.run({ op: "expire" });
      for (const [other, endMs] of living) {
        if (endMs >= state.timeMs) continue;
        living.delete(other);
        counts.expired++;
      }
    }
    assert.equal(idsIn(state.table), [...living.keys()].sort());
    assert.is(state.table.count, living.size);
    const fresh = new TokenTable();
    fresh.load(state.machine);
    assert.equal(idsIn(fresh), idsIn(state.table));
  }
  assert.ok(Math.min(...Object.values(counts)) > 50, JSON.stringify(counts));
});

test("a new state ends the tokens that it does not have, and keeps the others", () => {
  const before = new State();
  before.add("000000000001", 10);
  before.add("000000000002", 10);
  const [kept, gone] = ["000000000001", "000000000002"].map((id) => before.table.find(id));
  const after = new State();
  after.add("000000000001", 10);
  before.table.load(after.machine);
  assert.is(before.table.find("000000000001"), kept);
  assert.is(before.table.find("000000000002"), null);
  assert.equal([kept?.ended.aborted, gone?.ended.aborted], [false, true]);
});

test("a state without entries, which replaces a damaged one, ends no token", () => {
  const state = new State();
  state.add("000000000001", 10);
  const { table } = state;
  table.load(new State().machine);
  assert.is(table.count, 1, "the cluster still asks for tokens");
  const after = new State();
  after.run({ op: "expire" });
  table.load(after.machine);
  assert.is(table.count, 0);
});

test("a token that only a later version can read exists, but is not accepted", () => {
  const state = new State();
  state.add("000000000001", 10, Buffer.from(JSON.stringify({ v: 2 })));
  assert.is(state.table.count, 1);
  assert.is(state.table.find("000000000001"), null);
});

test("what is stored about a token comes back", () => {
  const token = stored("shop");
  assert.equal(storedTokenIn(tokenBytes(token)), token);
  const json = JSON.parse(Buffer.from(tokenBytes(token)).toString()) as object;
  for (const wrong of [{ name: "A" }, { sha256: "00" }, { rights: {} }, { v: 2 }, { madeMs: -1 }]) {
    const bytes = Buffer.from(JSON.stringify({ ...json, ...wrong }));
    assert.is(storedTokenIn(bytes), null, JSON.stringify(wrong));
  }
});

test("the text of a token has its id, and only that text has its hash", () => {
  let next = 0;
  const text = newTokenText((count) => Uint8Array.from({ length: count }, () => next++));
  assert.is(idIn(text), "000102030405");
  assert.match(text, /^kv_000102030405_[\w-]{43}$/);
  assert.is(hasHash(text, hashOf(text)), true);
  assert.is(hasHash(`${text.slice(0, -1)}_`, hashOf(text)), false);
  for (const wrong of ["", "kv_", text.slice(0, -1), `${text}x`, text.toUpperCase()]) {
    assert.is(idIn(wrong), null, wrong);
  }
});

test.run();
