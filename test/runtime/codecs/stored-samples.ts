/**
 * Random commands and results. Each comes with its values in the order in which they are stored, so this file
 * states the stored formats a second time, without the codecs. The codes are written out, because they must
 * never change.
 */

import "../../../server/app/domains.ts";
import { denoRejections } from "../../../server/domains/deno/state/deno-write.ts";
import { rejectionReasons } from "../../../server/state/commands/rejection.ts";
import type { Random } from "../../raft/random.ts";

/** The samples have the hash of released versions, which know only the reasons before this one. */
const releasedReasonCount = rejectionReasons().indexOf("jobLost");

interface Sample {
  readonly value: unknown;
  readonly stored: readonly unknown[];
}

/** The fields are stored after the code, in the order in which they are given. */
const item = (code: number, kind: object, fields: object): Sample => ({
  value: { ...kind, ...fields },
  stored: [code, ...Object.values(fields)],
});

const op = (code: number, name: string, fields: object) => item(code, { op: name }, fields);
const valuesOf = (samples: Sample[]) => samples.map(({ value }) => value);
const storedOf = (samples: Sample[]) => samples.flatMap(({ stored }) => stored);

export class StoredSamples {
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  command(): Sample {
    if (this.#random.below(50) === 0) return { value: { op: "expire" }, stored: [6, null] };
    return this.#perhapsOnce(
      this.#oneOf(
        () => op(1, "put", this.#put()),
        () => op(2, "delete", { key: this.#text() }),
        () => this.#transaction(),
        () => op(5, "put", { ...this.#put(), ttlMs: this.#ttl() }),
        () => this.#denoWrite(),
      ),
    );
  }

  seriesCommand(): Sample {
    const nowMs = this.#count();
    const values = this.#list(() => this.#seriesValue());
    const levels = this.#list(() => ({ stepMs: this.#count(), keptMs: this.#count() }));
    return this.#perhapsOnce(
      this.#pick([
        {
          value: { op: "add", nowMs, values: valuesOf(values) },
          stored: [1, nowMs, ...storedOf(values)],
        },
        op(2, "delete", { name: this.#text(100), isPrefix: this.#flag() }),
        { value: { op: "lengthen", levels }, stored: [3, ...levels.flatMap(Object.values)] },
      ]),
    );
  }

  result(): Sample {
    const [revision, flag, position] = [this.#count(), this.#flag(), this.#random.below(100)];
    const results = this.#list(() => this.#operationResult());
    const [code, sentence] = [this.#random.below(3), this.#text()];
    const remembered = { code: ["conflict", "too_large", "not_found"][code], sentence };
    const reason = this.#random.below(releasedReasonCount);
    const key = this.#orNull(this.#text());
    const numbers = this.#list(() => this.#integer()).slice(0, 2);
    const rejection = { reason: rejectionReasons()[reason], key, numbers };
    const failedChecks = this.#list(() => this.#random.below(100));
    const why = this.#random.below(denoRejections.length);
    const rejected = this.#orNull({ why: denoRejections[why], position });
    return this.#pick([
      op(1, "put", { created: flag, revision }),
      { value: { op: "delete", deleted: Number(flag), revision }, stored: [2, flag, revision] },
      {
        value: { op: "transaction", succeeded: flag, revision, results: valuesOf(results) },
        stored: [3, flag, revision, ...storedOf(results)],
      },
      { value: { op: "failed", why: remembered, position }, stored: [4, code, sentence, position] },
      {
        value: { op: "failed", why: rejection, position },
        stored: [5, reason, key, ...numbers, position],
      },
      op(6, "series", { deleted: this.#count(), more: flag, revision }),
      {
        value: { op: "deno", revision, failedChecks, rejected },
        stored: [7, revision, ...failedChecks, ...(rejected ? [why, position] : [null])],
      },
    ]);
  }

  #perhapsOnce(inner: Sample): Sample {
    if (this.#flag()) return inner;
    const once = { requestKey: `order ${this.#count()}`, fingerprint: this.#bytes(32) };
    return {
      value: { op: "once", ...once, command: inner.value },
      stored: [4, ...Object.values(once), ...inner.stored],
    };
  }

  #transaction(): Sample {
    const conditions = this.#list(() => this.#condition());
    const then = this.#list(() => this.#operation());
    const otherwise = this.#list(() => this.#operation());
    const sides = { then: valuesOf(then), otherwise: valuesOf(otherwise) };
    return {
      value: { op: "transaction", conditions: valuesOf(conditions), ...sides },
      stored: [3, ...storedOf([...conditions, ...then, ...otherwise])],
    };
  }

  #condition(): Sample {
    const base = { key: this.#text(), not: this.#flag() };
    return this.#pick([
      item(1, { kind: "exists" }, base),
      item(2, { kind: "revision" }, { ...base, revision: this.#count() }),
      item(3, { kind: "createRevision" }, { ...base, revision: this.#count() }),
      item(4, { kind: "value" }, { ...base, value: this.#bytes() }),
      item(5, { kind: "holder" }, { ...base, token: this.#count() }),
    ]);
  }

  #operation(): Sample {
    const put = this.#put();
    const { key, value } = put;
    const [ttlMs, lease, token] = [this.#ttl(), this.#count(), this.#count()];
    const bounds = { min: this.#orNull(this.#integer()), max: this.#orNull(this.#integer()) };
    const incr = { key, by: this.#integer(), ...bounds };
    const range = { start: key, end: this.#text() };
    const ranged = (code: number, name: string, limit: number | null): Sample => ({
      value: { op: name, range, limit },
      stored: [code, range.start, range.end, limit],
    });
    return this.#pick([
      op(1, "put", put),
      op(2, "delete", { key }),
      op(3, "get", { key }),
      op(4, "getdel", { key }),
      op(5, "revision", { key }),
      ranged(6, "deleteRange", this.#orNull(this.#random.below(10_001))),
      ranged(7, "range", this.#random.below(10_001)),
      op(8, "incr", incr),
      op(9, "max", { key, value: this.#integer() }),
      op(10, "min", { key, value: this.#integer() }),
      op(11, "append", { key, value }),
      op(12, "put", { ...put, ttlMs }),
      op(13, "incr", { ...incr, ttlMs }),
      op(14, "touch", { key, ttlMs }),
      op(15, "put", { ...put, lease }),
      op(16, "leaseGrant", { ttlMs }),
      op(17, "leaseRenew", { lease }),
      op(18, "leaseRevoke", { lease }),
      op(19, "join", { key, value, lease: this.#orNull(lease), ttlMs, waits: this.#flag() }),
      op(20, "leave", { key, token }),
      op(21, "setValue", { key, token, value }),
    ]);
  }

  #operationResult(): Sample {
    const [revision, flag, deleted] = [this.#count(), this.#flag(), this.#random.below(4_001)];
    const rows = this.#list(() => this.#row());
    const [row = { value: null, stored: [null] }] = rows;
    const withRow = (code: number, name: string): Sample => ({
      value: { op: name, row: row.value },
      stored: [code, ...row.stored],
    });
    const number = { value: this.#integer(), revision };
    const turn = { token: this.#orNull(revision), lease: this.#orNull(this.#count()) };
    return this.#pick([
      op(1, "put", { created: flag, revision }),
      op(2, "delete", { deleted: Number(flag) }),
      withRow(3, "get"),
      withRow(4, "getdel"),
      op(5, "revision", { revision: this.#orNull(revision) }),
      op(6, "deleteRange", { deleted }),
      {
        value: { op: "range", more: flag, rows: valuesOf(rows) },
        stored: [7, flag, ...storedOf(rows)],
      },
      op(8, "incr", number),
      op(9, "max", number),
      op(10, "min", number),
      op(11, "append", { value: this.#bytes(), revision }),
      withRow(12, "touch"),
      op(13, "leaseGrant", { lease: revision }),
      op(14, "leaseRenew", { ttlMs: this.#ttl() }),
      op(15, "leaseRevoke", { deleted }),
      op(16, "join", { ...turn, isFirst: flag }),
      op(17, "leave", { left: flag }),
      op(18, "setValue", { revision }),
    ]);
  }

  #row(): Sample {
    const row = { ...this.#put(), revision: this.#count(), createRevision: this.#count() };
    const [expiresMs, ttlMs, lease] = [this.#count(), this.#ttl(), this.#count()];
    const fields = Object.values(row);
    return this.#pick([
      { value: row, stored: [...fields, null, null, null] },
      { value: { ...row, expiresMs, ttlMs }, stored: [...fields, expiresMs, ttlMs, null] },
      { value: { ...row, lease }, stored: [...fields, null, null, lease] },
    ]);
  }

  #denoWrite(): Sample {
    const database = this.#pick(["", "default", "d".repeat(64)]);
    const checks = this.#list(() => {
      const [key, revision] = [this.#denoKey(), this.#count()];
      return { value: { key: key.text, revision }, stored: [key.bytes, revision] };
    });
    const mutations = this.#list(() => this.#mutation());
    return {
      value: { op: "deno", database, checks: valuesOf(checks), mutations: valuesOf(mutations) },
      stored: [7, database, ...storedOf([...checks, ...mutations])],
    };
  }

  #mutation(): Sample {
    const names = ["set", "delete", "sum", "max", "min", "setStamped", "enqueue"];
    const [name, key] = [this.#pick(names), this.#denoKey()];
    const head = {
      value: { op: name, key: key.text },
      stored: [1 + names.indexOf(name), key.bytes],
    };
    if (name === "delete") return head;
    const encodings = [null, "u64", "bytes"];
    const encoding = this.#pick(encodings);
    const data = encoding === "u64" ? this.#bytes(8) : this.#bytes();
    const bounds = { min: this.#bytes(), max: this.#bytes(), clamps: this.#flag() };
    const rest = { ttlMs: this.#orNull(this.#ttl()), ...(name === "sum" ? bounds : {}) };
    return {
      value: { ...head.value, value: { encoding, data }, ...rest },
      stored: [...head.stored, 1 + encodings.indexOf(encoding), data, ...Object.values(rest)],
    };
  }

  #denoKey() {
    const bytes = this.#bytes(this.#pick([1, 40, 300]));
    return { bytes, text: String.fromCharCode(...bytes) };
  }

  #seriesValue(): Sample {
    const [name, timeMs, isCount] = [this.#text(100), this.#orNull(this.#count()), this.#flag()];
    const sum = this.#pick([0, 1, -0.5, 1e100, this.#count() / 7]);
    const many = this.#orNull({
      count: 2 + this.#random.below(1e6),
      min: -1.5,
      max: 7,
      squares: 9,
    });
    const bucket = { sum, ...(many ?? { count: 1, min: sum, max: sum, squares: sum * sum }) };
    const time = timeMs === null ? [] : [timeMs];
    const flags = Number(isCount) + 2 * time.length + (many ? 4 : 0);
    return {
      value: { name, timeMs, isCount, bucket },
      stored: [name, flags, ...time, sum, ...Object.values(many ?? {})],
    };
  }

  #put() {
    return { key: this.#text(), value: this.#bytes(), contentType: this.#orNull(this.#text(100)) };
  }

  /** The lengths are those at which MessagePack changes the form. */
  #text(lengthMax = 256): string {
    const length = Math.min(lengthMax, this.#pick([1, 5, 31, 32, 255, 256]));
    return this.#pick(["k", "é", "鍵", "😀"]).padEnd(length, "x");
  }

  #bytes(length = this.#random.below(500) === 0 ? 65_536 : this.#pick([0, 1, 7, 255, 256])) {
    const first = this.#random.below(256);
    return new Uint8Array(length).map((_, at) => first + at);
  }

  #count(): number {
    return 2 ** this.#random.below(54) - 1;
  }

  #ttl(): number {
    return 2 ** this.#random.below(38);
  }

  #integer(): bigint {
    const size = 2n ** BigInt(this.#random.below(64));
    return this.#flag() ? -size : size - 1n;
  }

  #flag(): boolean {
    return this.#random.below(2) === 0;
  }

  #orNull<Value>(value: Value): Value | null {
    return this.#flag() ? null : value;
  }

  #list<Item>(make: () => Item): Item[] {
    return Array.from({ length: this.#pick([0, 1, 2, 3, 16]) }, make);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item;
  }

  #oneOf(...makers: (() => Sample)[]): Sample {
    return this.#pick(makers)();
  }
}
