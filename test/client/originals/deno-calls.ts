/** Drawn calls on a database of Deno KV, right ones and wrong ones. */

import { runInNewContext } from "node:vm";
import type { DenoDatabase } from "../../../client/deno/database.ts";
import type { DenoKey } from "../../../client/deno/key-parts.ts";
import type { DenoListOptions, DenoSelector } from "../../../client/deno/listing.ts";
import type { U64Class } from "../../../client/deno/stored-value.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { described, CallLog } from "./call-log.ts";

export const denoSeeds = [1, 2];
const callsEach = 300;

const parts: readonly unknown[] = [
  ...["", "a", "a\0b", "ä😀", "\ufeffa", true, false, new Uint8Array(), Uint8Array.of(0, 255)],
  ...[0, -0, 1.5, -7, Number.NaN, -Infinity, 0n, 255n, -256n, 2n ** 64n, -(2n ** 70n)],
  ...[Buffer.from("hi"), Uint16Array.of(258)],
];
const wrongKeys: readonly unknown[] = [
  ...[[null], ["a", undefined], [{}], [["a"]], [Symbol("a")], "a"],
  ...[["x".repeat(2_047)], ["x".repeat(3_000)], [2n ** 2_040n]],
];

const values: readonly unknown[] = [
  ...[undefined, null, true, 7, -0, 0.5, 5n, "", "text", "€\ud800", [1, [2]], { a: { b: [] } }],
  ...[new Date(5), /a/gu, new Map([[1, new Set(["a"])]]), new RangeError("far")],
  ...[Uint8Array.of(1, 2), Buffer.from("hi"), { h: Buffer.from("hi") }, Float64Array.of(1.5)],
  ...[new ArrayBuffer(3), new DataView(new ArrayBuffer(4), 1), new Uint8Array(65_536)],
  ...(runInNewContext(
    "[new Date(7), new Map([[1, 2]]), Uint8Array.of(3), { a: /b/ }]",
  ) as unknown[]),
  ...[
    new Uint8Array(65_537),
    "x".repeat(70_000),
    () => 1,
    [Symbol("a")],
    new WeakMap(),
    [1].values(),
  ],
];

/** The words that programs look for. Other parts of a message may differ. */
const knownWords =
  /Too many \w+ \(max \d+\)|\w+ too large.*?\)|Key cannot be empty|non-U64 \w+|Cannot sum \w+ with \w+|\w+ key is (?:not in|greater)|Selector \w+|cursor (?:out of|before)|invalid (?:cursor|check|backoffSchedule)|\w+ must be a (?:\S+ integer|bigint)|Bad resource|already closed/i;

const errorText = (error: unknown): string =>
  `${(error as Error).name} ${knownWords.exec((error as Error).message)?.[0] ?? ""}`;

/** Makes the calls of a seed on an empty database, and closes it. */
export async function denoLines(db: DenoDatabase, U64: U64Class, seed: number): Promise<string[]> {
  const { lines } = await new DenoCalls(db, U64, seed).makeAll();
  // Each database has its own versionstamps, so they are replaced by their ranks.
  const versionstamp = /\b0{8}[\da-f]{8}0000\b/g;
  const all = [...new Set(lines.join().match(versionstamp))].sort();
  return lines.map((line) => line.replaceAll(versionstamp, (each) => `v${all.indexOf(each)}`));
}

class DenoCalls {
  readonly #db: DenoDatabase;
  readonly #U64: U64Class;
  readonly #random: SeededRandom;
  readonly #log = new CallLog(errorText);

  constructor(db: DenoDatabase, U64: U64Class, seed: number) {
    this.#db = db;
    this.#U64 = U64;
    this.#random = new SeededRandom(seed);
  }

  async makeAll(): Promise<CallLog> {
    const { listening } = await this.#deliver();
    const kinds = [this.#set, this.#set, this.#read, this.#list, this.#atomic, this.#count];
    for (let call = 0; call < callsEach; call++) {
      await this.#pick(call % 10 === 0 ? [this.#watch, this.#enqueue] : kinds)();
    }
    await this.#exceedLimits();
    await this.#close();
    await this.#log.note("the listener ends", () => listening);
    return this.#log;
  }

  /** The arguments may be wrong on purpose, so they have no types. */
  #call(method: keyof DenoDatabase & string, ...given: unknown[]): Promise<unknown> {
    const db = this.#db as unknown as Record<typeof method, (...all: unknown[]) => unknown>;
    return this.#log.note(`${method} ${described(given)}`, () => db[method](...given));
  }

  /** The choice may be undefined. */
  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  #rarely<T>(usual: T, rare: readonly unknown[]): T {
    return this.#random.below(12) === 0 ? (this.#pick(rare) as T) : usual;
  }

  #rightKey(): DenoKey {
    const rest = Array.from({ length: this.#pick([0, 1, 1, 1, 2]) }, () => this.#pick(parts));
    return [this.#pick(["a", "b"]), ...rest] as DenoKey;
  }

  #key(): DenoKey {
    return this.#rarely(this.#rightKey(), [...wrongKeys, []]);
  }

  /** Deno checks a key and a value in another order, so at most one of them is wrong. */
  #entry(): [DenoKey, unknown] {
    return this.#random.below(2) === 0 ? [this.#key(), 1] : [this.#rightKey(), this.#pick(values)];
  }

  readonly #set = async (): Promise<unknown> => {
    if (this.#random.below(6) === 0) return this.#call("delete", this.#key());
    const wrong = this.#rarely<unknown>(undefined, [-1, 1.5, Number.NaN, "5", null]);
    if (wrong !== undefined) return this.#call("set", this.#rightKey(), 1, { expireIn: wrong });
    const [key, value] = this.#entry();
    await this.#call("set", key, value, this.#pick([undefined, {}, { expireIn: 3_600_000 }]));
    return this.#call("get", this.#comparable(key));
  };

  /** For a missing key, Deno returns the caller's own array, and the adapter a copy with plain bytes. */
  #comparable(key: DenoKey): unknown {
    return Array.isArray(key)
      ? key.map((part: unknown) => (part instanceof Uint16Array ? Uint8Array.of(2, 1) : part))
      : key;
  }

  readonly #read = (): Promise<unknown> => {
    const consistency = this.#rarely(this.#pick([undefined, "strong", "eventual"]), ["weak"]);
    const key = consistency === "weak" ? this.#rightKey() : this.#key();
    if (this.#random.below(2) === 0)
      return this.#call("get", this.#comparable(key), { consistency });
    const keys = Array.from({ length: this.#random.below(12) }, () =>
      this.#comparable(this.#rightKey()),
    );
    return this.#call("getMany", keys);
  };

  #selector(): DenoSelector {
    const [start, end] = [this.#rightKey(), this.#rightKey()];
    const prefix = start.slice(0, this.#random.below(3));
    const right = [{ prefix }, { prefix }, { prefix, start }, { prefix, end }, { start, end }];
    return this.#rarely(this.#pick(right), [
      {},
      { start },
      { prefix, start, end },
      { prefix: [null] },
      { prefix: ["none"] },
    ]);
  }

  /** Reads up to three pages, each from the cursor of the one before. */
  readonly #list = async (): Promise<void> => {
    const selector = this.#selector();
    const right = {
      limit: this.#pick([undefined, 1, 3, 8]),
      batchSize: this.#pick([undefined, 2, 5]),
    };
    const wrong = [
      { limit: 0 },
      { limit: 1.5 },
      { batchSize: 0 },
      { batchSize: 1_001 },
      { cursor: "!" },
      { cursor: "AA==" },
    ];
    const reverse = this.#random.below(2) === 0;
    let options = { ...this.#rarely(right, wrong), reverse } as DenoListOptions;
    for (let page = 0; page < 3; page++) {
      const note = this.#log.note.bind(this.#log);
      const listing = await note(`list ${described([selector, options])}`, () =>
        this.#db.list(selector, options),
      );
      if (listing === undefined) return;
      await note("cursor", () => listing.cursor);
      while ((await note("next", () => listing.next()))?.done === false)
        await note("cursor", () => listing.cursor);
      const cursor = await note("cursor", () => listing.cursor);
      if (!cursor) return;
      options = { ...options, cursor };
    }
  };

  readonly #atomic = async (): Promise<void> => {
    const checked = this.#rightKey();
    const { versionstamp: current } = await this.#db.get(checked);
    const versionstamp = this.#rarely(this.#pick([current, current, null]), [
      "",
      "f".repeat(20),
      "g".repeat(20),
      undefined,
    ]);
    const [key, value] = versionstamp === current ? this.#entry() : [this.#rightKey(), 2];
    const mutation = this.#rarely({ type: "delete", key: this.#rightKey() }, [
      { type: "add", key: ["a"] },
      { type: "set", key: ["a"] },
      { type: "delete", key: ["a"], value: 1 },
    ]);
    const call = `atomic ${described([checked, versionstamp, key, value, mutation])}`;
    await this.#log.note(call, () =>
      this.#db
        .atomic()
        .check({ key: checked, versionstamp })
        .set(key, value)
        .mutate(mutation)
        .commit(),
    );
  };

  readonly #count = async (): Promise<void> => {
    const key = ["count", this.#random.below(3)];
    const operand = this.#rarely(this.#pick([0n, 5n, 2n ** 64n - 1n]), [-1n, 2n ** 64n, 1]);
    const type = this.#pick(["sum", "min", "max"] as const);
    const value = this.#pick([new this.#U64(9n), new this.#U64(2n), 3n, 1.5]);
    const way = this.#random.below(4);
    if (way === 0) await this.#call("set", key, value);
    else
      await this.#log.note(`${type} ${described([key, way === 1 ? { value } : operand])}`, () => {
        const operation = this.#db.atomic();
        return (
          way === 1 ? operation.mutate({ type, key, value }) : operation[type](key, operand)
        ).commit();
      });
    await this.#call("get", key);
  };

  /** Each write changes one key, and the next one waits for the event. So no events are merged. */
  readonly #watch = async (): Promise<void> => {
    const [key, missing] = [["watched", this.#random.below(3)], ["none"]];
    const reader = this.#db.watch([key, missing]).getReader();
    const read = (): Promise<unknown> => this.#log.note("event", () => reader.read());
    await read();
    await this.#call("set", key, new this.#U64(1n));
    await read();
    if (this.#random.below(2) === 0) {
      await this.#call("delete", key);
      await read();
    }
    await reader.cancel();
    await read();
  };

  readonly #enqueue = (): Promise<unknown> => {
    const options = [
      { delay: -1 },
      { delay: 1.5 },
      { delay: 3e9 },
      { delay: "5" },
      { backoffSchedule: [-1] },
      { backoffSchedule: [1, 1, 1, 1, 1, 1] },
      { keysIfUndelivered: [[null]] },
    ];
    return this.#random.below(2) === 0
      ? this.#call("enqueue", this.#pick(values))
      : this.#call("enqueue", 1, this.#pick(options));
  };

  /** Each value is queued after the one before has come, because a queue promises no order. */
  async #deliver(): Promise<{ readonly listening: Promise<void> }> {
    let deliver = (_value: unknown): void => {};
    const listening = this.#db.listenQueue((value) => deliver(value));
    for (const value of [undefined, Uint8Array.of(1), new this.#U64(1n), new Map([[1, 2n]])]) {
      const delivered = new Promise((resolve) => void (deliver = resolve));
      await this.#call("enqueue", value);
      await this.#log.note("delivery", () => delivered);
    }
    return { listening };
  }

  async #exceedLimits(): Promise<void> {
    const note = this.#log.note.bind(this.#log);
    const keys = (length: number): DenoKey[] => Array.from({ length }, (_, at) => ["many", at]);
    for (const count of [0, 100, 101]) {
      const checks = keys(count).map((key) => ({ key, versionstamp: null }));
      await note(`${count} checks`, () =>
        this.#db
          .atomic()
          .check(...checks)
          .commit(),
      );
    }
    for (const [count, bytes] of [
      [1_000, 1],
      [1_001, 1],
      [12, 65_536],
      [13, 65_536],
    ] as const) {
      const sets = keys(count).map((key) => ({ type: "set", key, value: new Uint8Array(bytes) }));
      await note(`${count} values of ${bytes} bytes`, () =>
        this.#db
          .atomic()
          .mutate(...sets)
          .commit(),
      );
    }
    await this.#call("watch", keys(11));
    await note("watch of no key", () => this.#db.watch([]).getReader().read());
    await note("a key with the versionstamp", async () => {
      await this.#db.set(["log", this.#db.commitVersionstamp()] as DenoKey, 1);
      return this.#db.list({ prefix: ["log"] }).next();
    });
  }

  async #close(): Promise<void> {
    const reader = this.#db.watch([["none"]]).getReader();
    await reader.read();
    await this.#call("close");
    await this.#log.note("event", () => reader.read());
    for (const method of ["get", "set", "delete", "enqueue"] as const)
      await this.#call(method, ["a"]);
    await this.#call("watch", [["a"]]);
    await this.#call("listenQueue", () => {});
    await this.#call("close");
    await this.#log.note("next", () => this.#db.list({ prefix: [] }).next());
    await this.#log.note("dispose", () => this.#db[Symbol.dispose]());
  }
}
