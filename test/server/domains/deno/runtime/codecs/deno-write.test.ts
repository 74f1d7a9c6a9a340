/** Writes to Deno KV databases: how they are encoded, and what they do to the rows, compared with a simple model. */

import { serialize } from "node:v8";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../../../server/app/domains.ts";
import {
  decodeCommand,
  encodeCommand,
  takesRoom,
} from "../../../../../../server/state/commands/command-codec.ts";
import {
  denoPrefix,
  versionstampText,
  type DenoMutation,
  type DenoValue,
  type DenoWriteCommand,
  type DenoWriteResult,
} from "../../../../../../server/domains/deno/state/deno-write.ts";
import { dateMsMax, dateMsMin, dateOf } from "../../../../../../server/state/commands/dates.ts";
import {
  decodeResult,
  encodeResult,
} from "../../../../../../server/state/commands/result-codec.ts";
import type { Row } from "../../../../../../server/state/commands/row.ts";
import { index } from "../../../../../../server/raft/entry.ts";
import { writeDeno } from "../../../../../../server/domains/deno/state/deno-execution.ts";
import {
  readV8Number,
  writeV8Number,
} from "../../../../../../server/domains/deno/state/v8-number.ts";
import { MapRows } from "../../../../../../lab/state/map-rows.ts";
import { Random } from "../../../../../raft/random.ts";

const u64 = (value: bigint): DenoValue => {
  const data = new Uint8Array(8);
  new DataView(data.buffer).setBigUint64(0, value, true);
  return { encoding: "u64", data };
};
const numberOf = ({ data }: DenoValue): bigint =>
  new DataView(data.buffer, data.byteOffset).getBigUint64(0, true);
const v8 = (value: number | bigint): DenoValue => ({ encoding: null, data: writeV8Number(value) });
const text = (value: string): DenoValue => ({
  encoding: "bytes",
  data: new TextEncoder().encode(value),
});

const set = (key: string, value: DenoValue, ttlMs: number | null = null): DenoMutation => ({
  ...{ op: "set", key, value, ttlMs },
});
const sum = (key: string, value: DenoValue, bounds: object = {}): DenoMutation => {
  const unbounded = { min: new Uint8Array(), max: new Uint8Array(), clamps: false };
  return { op: "sum", key, value, ttlMs: null, ...unbounded, ...bounds };
};
const write = (...mutations: DenoMutation[]): DenoWriteCommand => ({
  ...{ op: "deno", database: "", checks: [], mutations },
});

class Database {
  readonly rows = new Map<string, Row>();
  readonly #rows = new MapRows(this.rows);
  revision = 0;

  run(command: DenoWriteCommand): DenoWriteResult {
    this.revision++;
    const decoded = decodeCommand(encodeCommand(command));
    assert.equal(decoded, command);
    const result = writeDeno(this.#rows, decoded as DenoWriteCommand, index(this.revision));
    assert.equal(decodeResult(encodeResult(result)), result);
    return result;
  }

  get(key: string): DenoValue | null {
    const row = this.rows.get(denoPrefix("") + key);
    return row === undefined ? null : ({ encoding: row.contentType, data: row.value } as DenoValue);
  }
}

const why = ({ rejected }: DenoWriteResult) => rejected?.why;

test("a rejected mutation takes back those before it", () => {
  const database = new Database();
  database.run(write(set("text", text("x"))));
  const result = database.run(write(set("half", text("y")), sum("text", u64(1n))));
  assert.equal(result.rejected, { why: "valueNotU64", position: 1 });
  assert.is(database.get("half"), null);
});

test("a queued value becomes a job, together with the other mutations or not at all", () => {
  const database = new Database();
  const queued = { op: "enqueue", key: "", value: text("hello"), ttlMs: 5_000 } as const;
  database.run(write(set("text", text("x"))));
  database.run(write(queued, sum("text", u64(1n))));
  assert.is(database.rows.size, 1);
  database.run(write(set("order", text("y")), queued, { ...queued, ttlMs: null }));
  const keys = [...database.rows.keys()].filter((key) => !key.startsWith("\0")).sort();
  assert.equal(keys, [
    "deno//due/00000000000000-00000000000003-0002",
    "deno//due/00000000005000-00000000000003-0001",
    "deno//job/00000000000003-0001",
    "deno//job/00000000000003-0002",
  ]);
  assert.equal(database.rows.get("deno//job/00000000000003-0001")?.value, queued.value.data);
});

test("a row gets the date of its mutation, and a date outside the limits is not decoded", () => {
  const database = new Database();
  const dated = (expiresAtMs: number) => write(sum("n", u64(1n), { expiresAtMs }));
  for (const dateMs of [dateMsMin, dateMsMax]) {
    database.run(dated(dateMs));
    assert.is(dateOf(database.rows.get(`${denoPrefix("")}n`)?.expiresMs), dateMs);
  }
  for (const dateMs of [dateMsMin - 1, dateMsMax + 1])
    assert.is.not(decodeCommand(encodeCommand(dated(dateMs))).op, "deno");
});

test("unsigned integers wrap round", () => {
  const database = new Database();
  database.run(write(sum("n", u64(2n ** 64n - 1n)), sum("n", u64(3n))));
  assert.equal(database.get("n"), u64(2n));
});

test("numbers that V8 has serialized are added, and stay within their bounds", () => {
  const database = new Database();
  database.run(write(set("n", v8(1.5)), set("b", v8(5n))));
  assert.is(database.run(write(sum("n", v8(2)), sum("b", v8(-7n)))).rejected, null);
  assert.equal([database.get("n"), database.get("b")], [v8(3.5), v8(-2n)]);
  assert.is(why(database.run(write(sum("b", v8(1))))), "sumWithBigint");
  assert.is(why(database.run(write(sum("n", v8(1n))))), "sumWithNumber");
  assert.is(why(database.run(write(sum("n", u64(1n))))), "valueNotU64");
  const max = writeV8Number(4);
  assert.is(why(database.run(write(sum("n", v8(1), { max })))), "sumOutOfRange");
  database.run(write(sum("n", v8(1), { max, clamps: true })));
  assert.equal(database.get("n"), v8(4));
});

test("numbers have the bytes of V8", () => {
  for (const value of [0, 1, -1, 300, 2 ** 31, -(2 ** 31), 1.5, -0, 0n, 5n, -7n, 2n ** 70n]) {
    const isOfV8 = !("Bun" in globalThis);
    if (isOfV8) assert.is(readV8Number(serialize(value)), value);
    assert.is(readV8Number(writeV8Number(value)), value);
  }
  assert.ok(Number.isNaN(readV8Number(writeV8Number(Number.NaN))));
  for (const data of [
    "",
    "ff",
    "ff0f",
    "ff0f49",
    "ff0f5a10",
    "ff0f4e00",
    "ff0f22026162",
    "000f4906",
  ]) {
    assert.is(readV8Number(Buffer.from(data, "hex")), null);
  }
});

test("a key with a versionstamp has that of its write", () => {
  const database = new Database();
  database.run(write({ op: "setStamped", key: "log", value: text("x"), ttlMs: null }));
  assert.equal(database.get(`log\u0002${versionstampText(1)}\0`), text("x"));
});

test("deletes are allowed while disk space is low", () => {
  assert.is(takesRoom(encodeCommand(write({ op: "delete", key: "k" }))), false);
  assert.is(takesRoom(encodeCommand(write({ op: "delete", key: "k" }, set("k", text("v"))))), true);
});

test("damaged bytes are never executed", () => {
  const random = new Random(7);
  const sound = encodeCommand(
    write(set("k", text("v"), 5), sum("n", u64(1n)), { op: "delete", key: "x" }),
  );
  for (let round = 0; round < 5_000; round++) {
    const data = sound.slice();
    data[random.below(data.byteLength)] = random.below(256);
    const decoded = decodeCommand(data);
    if (decoded.op === "deno") new Database().run(decoded);
  }
});

test("random writes lead to the rows of a model", () => {
  for (let seed = 1; seed <= 40; seed++) runAgainstModel(new Random(seed));
});

/** A value and the revision that wrote it. */
type Modelled = Map<string, { readonly value: DenoValue; readonly revision: number }>;

function runAgainstModel(random: Random): void {
  const database = new Database();
  let model: Modelled = new Map();
  const keys = ["a", "b", "\0", "\xff", "a\0b"];
  const pick = () => keys[random.below(keys.length)] as string;
  for (let count = 0; count < 100; count++) {
    const checks = Array.from({ length: random.below(3) }, () => {
      const key = pick();
      const known = model.get(key)?.revision ?? 0;
      return { key, revision: random.below(4) === 0 ? random.below(database.revision + 1) : known };
    });
    const mutations = Array.from({ length: random.below(4) }, (): DenoMutation => {
      const key = pick();
      const value = random.below(8) === 0 ? text("t") : u64(BigInt(random.below(100)));
      const op = (["set", "delete", "sum", "max", "min"] as const)[random.below(5)] ?? "set";
      if (op === "delete") return { op, key };
      return op === "sum" ? sum(key, value) : { op, key, value, ttlMs: null };
    });
    const failed = checks.flatMap(({ key, revision }, at) =>
      revision === (model.get(key)?.revision ?? 0) ? [] : [at],
    );
    const result = database.run({ op: "deno", database: "", checks, mutations });
    const after = failed.length > 0 ? null : modelled(model, mutations, database.revision);
    assert.equal(result.failedChecks, failed);
    assert.is(result.rejected === null, failed.length > 0 || after !== null);
    model = after ?? model;
    assert.is(database.rows.size, model.size);
    for (const [key, { revision }] of model) {
      assert.is(database.rows.get(denoPrefix("") + key)?.revision, revision);
    }
    for (const [key, { value }] of model) assert.equal(database.get(key), value);
  }
}

/** Null if a mutation is impossible. */
function modelled(
  model: Modelled,
  mutations: readonly DenoMutation[],
  revision: number,
): Modelled | null {
  const next: Modelled = new Map(model);
  for (const mutation of mutations) {
    const { op, key } = mutation;
    const before = next.get(key)?.value;
    next.delete(key);
    if (op === "delete") continue;
    let { value } = mutation;
    if (op !== "set") {
      if (value.encoding !== "u64" || (before && before.encoding !== "u64")) return null;
      const [a, b] = [before ? numberOf(before) : null, numberOf(value)];
      if (a !== null && op === "sum") value = u64(a + b);
      if (a !== null && op === "max") value = u64(a > b ? a : b);
      if (a !== null && op === "min") value = u64(a < b ? a : b);
    }
    next.set(key, { value, revision });
  }
  return next;
}

test.run();
