/** What a token may do, compared with an obvious version that looks at every key. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  allows,
  prefixesMax,
  rightsIn,
  type KeyAction,
} from "../../../../server/api/access/rights.ts";
import {
  afterEveryKey,
  compareKeys,
  firstKey,
} from "../../../../server/state/commands/key-range.ts";
import { Fields, reading } from "../../../../server/store/format/json-fields.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { Random } from "../../../raft/random.ts";

/** Neighbours in the order of keys, so that a range that is too long by one step has a key to show it. */
const alphabets = ["abcd", "\ud7fe\ud7ff\ue000\ue001", "\u{ffff}\u{10000}\u{10001}\u{10002}"].map(
  (characters) => [...characters],
);

const actions = ["watch", "read", "write"] as const;

/** All keys of one to three characters, and the first key of all. */
function keysOf(alphabet: readonly string[]): string[] {
  const pairs = alphabet.flatMap((a) => alphabet.map((b) => a + b));
  const triples = pairs.flatMap((ab) => alphabet.map((c) => ab + c));
  return [firstKey, ...alphabet, ...pairs, ...triples];
}

/** Compares bytes, and knows nothing of ranges. */
function isBelow(key: string, prefix: string): boolean {
  const start = Buffer.from(prefix);
  return Buffer.from(key).subarray(0, start.byteLength).equals(start);
}

function obviouslyAllows(rights: Rights, action: KeyAction, keys: readonly string[]): boolean {
  const granted = {
    watch: [...(rights.watch ?? []), ...(rights.read ?? []), ...(rights.write ?? [])],
    read: [...(rights.read ?? []), ...(rights.write ?? [])],
    write: rights.write ?? [],
  };
  return granted[action].some((prefix) => keys.every((key) => isBelow(key, prefix)));
}

test("rights on keys and ranges are those that a look at every key finds", () => {
  const random = new Random(22);
  const counts = { allowed: 0, refused: 0 };
  for (let run = 0; run < 6_000; run++) {
    const alphabet = random.pick(alphabets);
    const all = keysOf(alphabet);
    // The last character has no neighbour behind it, so that only keys have it.
    const draw = (lengthMin: number): string =>
      Array.from({ length: lengthMin + random.below(3 - lengthMin) }, () =>
        random.pick(alphabet.slice(0, -1)),
      ).join("");
    const prefixes = (): string[] => Array.from({ length: random.below(3) }, () => draw(0));
    const rights = { watch: prefixes(), read: prefixes(), write: prefixes() };
    const action = random.pick(actions);
    const start = random.below(4) === 0 ? firstKey : draw(1);
    const end = random.below(4) === 0 ? afterEveryKey : draw(1);
    const within = all.filter((key) => compareKeys(key, start) >= 0 && compareKeys(key, end) < 0);
    const shown = JSON.stringify({ rights, action, start, end });
    if (within.length > 0) {
      const isAllowed = allows(rights, { kind: "range", action, range: { start, end } });
      assert.is(isAllowed, obviouslyAllows(rights, action, within), shown);
      counts[isAllowed ? "allowed" : "refused"]++;
    }
    const key = random.pick(all);
    const isAllowed = allows(rights, { kind: "key", action, key });
    assert.is(isAllowed, obviouslyAllows(rights, action, [key]), `${shown} ${key}`);
  }
  assert.ok(Math.min(counts.allowed, counts.refused) > 500, JSON.stringify(counts));
});

test("a range over two granted prefixes is refused, because it must lie within one", () => {
  const rights = { read: ["a", "b"] };
  const range = { start: "a", end: "c" };
  assert.is(allows(rights, { kind: "range", action: "read", range }), false);
  assert.is(allows({ read: [""] }, { kind: "range", action: "read", range }), true);
});

test("monitor says nothing about keys, admin allows everything, and nothing needs no right", () => {
  const key = { kind: "key", action: "read", key: "a" } as const;
  assert.is(allows({ monitor: true }, key), false);
  assert.is(allows({ monitor: true }, { kind: "monitor" }), true);
  assert.is(allows({ write: [""] }, { kind: "monitor" }), false);
  assert.is(allows({ write: [""] }, { kind: "admin" }), false);
  assert.is(allows({ read: ["a"] }, { kind: "anyWrite" }), false);
  assert.is(allows({ write: ["a"] }, { kind: "anyWrite" }), true);
  assert.is(allows({ monitor: true }, { kind: "nothing" }), true);
  for (const kind of ["monitor", "admin", "anyWrite"] as const) {
    assert.is(allows({ admin: true }, { kind }), true);
  }
  assert.is(allows({ admin: true }, key), true);
});

const read = (json: unknown) => reading(() => rightsIn(new Fields(json, "rights"), "request"));

test("rights are read from JSON, and a mistake is named", () => {
  assert.equal(read({ write: ["app/"], read: [], admin: false }), {
    ok: true,
    value: { write: ["app/"] },
  });
  assert.equal(read({ monitor: true }), { ok: true, value: { monitor: true } });
  const many = Array.from({ length: prefixesMax }, (_, at) => `${at}/`);
  for (const [json, field] of [
    [{}, "rights"],
    [{ read: [] }, "rights"],
    [{ read: "app/" }, "rights.read"],
    [{ read: [7] }, "rights.read[0]"],
    [{ read: ["a", "\0"] }, "rights.read[1]"],
    [{ read: ["\ud800"] }, "rights.read[0]"],
    [{ read: ["x".repeat(2_049)] }, "rights.read[0]"],
    [{ read: many, write: ["a"] }, "rights"],
    [{ admin: "yes" }, "rights.admin"],
    ["admin", "rights"],
  ] as const) {
    const answer = read(json);
    assert.is(answer.ok ? "read" : answer.field, field, JSON.stringify(json).slice(0, 80));
  }
});

test.run();
