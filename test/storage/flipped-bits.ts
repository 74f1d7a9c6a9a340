/**
 * Flips single bits in a state database, and compares each answer of the damaged file with the answer of the intact
 * file. An answer must be equal, or the store must report damage that it can repair.
 */

import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { configuration, encodeConfiguration } from "../../server/raft/configuration.ts";
import { index, term } from "../../server/raft/entry.ts";
import { fingerprintBytes, type Command, type Query } from "../../server/state/commands/command.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import { transactionOf } from "../../server/state/commands/transaction.ts";
import { knownFeatures } from "../../server/state/features/known-features.ts";
import { KeyValueStore, StateDamaged } from "../../storage/state/key-value-store.ts";
import { pageBytes } from "../../storage/tables/schema.ts";
import type { Random } from "../raft/random.ts";
import {
  driver,
  framed,
  members,
  openedStore,
  utf8Bytes,
  wholeQuery,
  type Scene,
} from "./store-scene.ts";

/** Applies a configuration in which all features are in force. */
export function useAllFeatures(scene: Scene): void {
  const featured = configuration(members.members, { features: knownFeatures.toSorted() });
  scene.store.apply(scene.entry("configuration", encodeConfiguration(featured)));
}

/** Long keys, so that few of them give each index inner pages. */
const keyOf = (number: number) => `${String(number).padStart(4, "0")}/${"k".repeat(60)}`;
const numbersBelow = (count: number) => Array.from({ length: count }, (_, number) => number);

const once = (number: number): Command => ({
  op: "once",
  requestKey: keyOf(number),
  fingerprint: new Uint8Array(fingerprintBytes),
  command: transactionOf([], { op: "incr", key: "counter", by: 1n, min: null, max: null }),
});

/** Writes rows of every kind, and overwrites and deletes some, so that the pages have remains of old rows. */
function fill(scene: Scene, count: number): void {
  scene.do(transactionOf([], { op: "leaseGrant", ttlMs: 9_000 }));
  const lease = scene.store.applied.appliedIndex;
  for (const cycle of [1, 2]) {
    for (let number = 0; number < count; number += cycle) {
      const value = utf8Bytes(`${cycle}:${number} `.repeat(number % 50 === 0 ? 900 : cycle));
      const life = [{}, { ttlMs: 1_000 + number }, { lease }][number % 3];
      scene.do(
        transactionOf([], { op: "put", key: keyOf(number), value, contentType: null, ...life }),
      );
      if (cycle === 2) scene.do(once(number));
    }
    scene.store.flush();
  }
  for (let number = 0; number < count; number += 7) scene.delete(keyOf(number));
}

/** Returns a result of the store. */
type Step = (store: KeyValueStore) => unknown;

const lookUp =
  (query: Query): Step =>
  (store) =>
    store.lookup(query);

const apply = (command: Command, timeMs = 0): Step => {
  const data = framed(command);
  return (store) => {
    const next = index(store.applied.appliedIndex + 1);
    return store.apply({ index: next, term: term(3), kind: "command", timeMs, data });
  };
};

/** Each script runs on a copy of its own, so that the refusal in one does not hide a wrong answer in another. */
function scriptsFor(count: number): Record<string, Step[]> {
  const keys = numbersBelow(count).map(keyOf);
  const lists = [{ keysOnly: true }, { keysOnly: true, reverse: true }, {}, { reverse: true }];
  const everything = lookUp({ ...wholeQuery, limit: Infinity });
  const written: Step[] = [(store) => store.flush(), (store) => store.digest(), everything];
  const create = (key: string) =>
    transactionOf(
      [{ kind: "exists", key, not: true }],
      { op: "put", key, value: utf8Bytes("new"), contentType: null },
      { op: "revision", key },
    );
  const change = (key: string, at: number): Command =>
    at % 2 === 0
      ? { op: "delete", key }
      : { op: "put", key, value: utf8Bytes("other"), contentType: null };
  const expire = apply({ op: "expire" }, 10_000);
  const prefixes = new Set(keys.map((key) => key.slice(0, 3)));
  return {
    reads: [
      ...keys.map((key) => lookUp({ type: "get", key })),
      ...lists.map((list) => lookUp({ ...wholeQuery, limit: Infinity, ...list })),
      ...[...prefixes].map((prefix) =>
        lookUp({ type: "count", range: prefixRange(prefix), limit: count }),
      ),
    ],
    conditions: [...keys.map((key) => apply(create(key))), ...written],
    changes: [...keys.map((key, at) => apply(change(key, at))), ...written],
    requests: [...numbersBelow(count).map((number) => apply(once(number))), ...written],
    expiry: [expire, expire, expire, ...written],
  };
}

/** Returns the number of a bit. Few bytes of a page are its header and its pointers, so half of the bits are from those. */
export function drawBit(random: Random, fileBytes: number): number {
  const page = random.below(fileBytes / pageBytes);
  const bytes = random.pick([12, 120, pageBytes, pageBytes]);
  return 8 * page * pageBytes + random.below(8 * bytes);
}

export function flipBit(intact: Buffer, bit: number): Buffer {
  const bytes = Buffer.from(intact);
  bytes.writeUInt8(bytes.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3);
  return bytes;
}

export type FlipOutcome = "harmless" | "refused";

export class FlippedBits {
  readonly #path: string;
  readonly #intact: Buffer;
  readonly #scripts: { name: string; steps: Step[]; expected: unknown[] }[];

  /** Fills the store of `scene` with `count` keys. */
  constructor(scene: Scene, count: number, format?: 5 | 6) {
    fill(scene, count);
    if (format === undefined) scene.store.close();
    else scene.closeWithFormat(format);
    this.#path = `${scene.path}-flipped`;
    this.#intact = readFileSync(scene.path);
    scene.store = openedStore(scene.path);
    this.#scripts = Object.entries(scriptsFor(count)).map(([name, steps]) => ({
      name,
      steps,
      expected: this.#run(this.#intact, steps, true),
    }));
  }

  get fileBytes(): number {
    return this.#intact.length;
  }

  /** For each page of a table or an index, the bit that makes its number of cells a little smaller. */
  cellCountBits(): number[] {
    const bits: number[] = [];
    for (let start = pageBytes; start < this.fileBytes; start += pageBytes) {
      const count = this.#intact.readUInt8(start + 4);
      const isTreePage = [2, 5, 10, 13].includes(this.#intact.readUInt8(start));
      if (isTreePage && count > 0) bits.push(8 * (start + 4) + Math.log2(count & -count));
    }
    return bits;
  }

  /** Throws if the damaged file gives a wrong answer. */
  check(bit: number): FlipOutcome {
    const bytes = flipBit(this.#intact, bit);
    const place = `bit ${bit & 7} of byte ${(bit >> 3) % pageBytes} of page ${1 + Math.floor(bit / 8 / pageBytes)}`;
    let outcome: FlipOutcome = "harmless";
    for (const { name, steps, expected } of this.#scripts) {
      try {
        for (const [at, result] of this.#run(bytes, steps, name === "reads").entries()) {
          if (result instanceof StateDamaged) outcome = "refused";
          else if (!isDeepStrictEqual(result, expected[at]))
            throw new Error(`step ${at} has a wrong answer`);
        }
      } catch (error) {
        throw new Error(`${place}, script "${name}": ${String(error)}`, { cause: error });
      }
    }
    return outcome;
  }

  /** Returns the result of each step, or the damage that it found. Writes cannot continue after damage. */
  #run(bytes: Buffer, steps: Step[], continues: boolean): unknown[] {
    rmSync(`${this.#path}-wal`, { force: true });
    writeFileSync(this.#path, bytes);
    const opened = KeyValueStore.open({ keepsFormat: true, driver, path: this.#path });
    if (!opened.ok) {
      if (opened.damage.isRepairable === false) throw new Error(opened.damage.detail);
      return [new StateDamaged(this.#path, opened.damage.detail)];
    }
    const results: unknown[] = [];
    for (const step of steps) {
      results.push(orDamage(() => step(opened.store)));
      if (!continues && results.at(-1) instanceof StateDamaged) break;
    }
    orDamage(() => opened.store.close());
    return results;
  }
}

function orDamage(run: () => unknown): unknown {
  try {
    return run();
  } catch (error) {
    if (error instanceof StateDamaged) return error;
    throw error;
  }
}
