/** Draws commands with every condition and operation of the last release. They share a few keys, so that they meet. */

import { Buffer } from "node:buffer";
import type { SeededRandom } from "../../../lab/world/random.ts";
import type { Command } from "../../../server/state/commands/command.ts";
import type { FieldIndexCommand } from "../../../server/domains/indexes/state/field-index.ts";
import { prefixRange } from "../../../server/state/commands/key-range.ts";
import { streamOperation } from "../../../server/domains/streams/state/stream.ts";
import type {
  TransactionCommand,
  TransactionCondition,
  TransactionOperation,
} from "../../../server/state/commands/transaction.ts";

/** The last entry of the log. */
interface Now {
  readonly revision: number;
  readonly timeMs: number;
}

const indexes = [
  { prefix: "user/", fields: ["email"], flat: false, unique: true },
  { prefix: "user/", fields: ["tags[]"], flat: false, unique: false },
  { prefix: "user/", fields: ["email", "age"], flat: true, unique: false },
];

export class DrawnTransactions {
  readonly #random: SeededRandom;
  #now: Now = { revision: 0, timeMs: 0 };

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  command(now: Now): Command {
    this.#now = now;
    const kind = this.#random.below(20);
    if (kind < 2) return { op: "expire", wallMs: now.timeMs };
    if (kind === 2) return { op: "expire", keys: [this.#key()], wallMs: now.timeMs };
    if (kind === 3) return { op: "delete", key: this.#key() };
    if (kind === 4) return { op: "put", key: this.#key(), value: this.#user(), contentType: null };
    return this.#transaction();
  }

  ofIndex(): FieldIndexCommand {
    const random = this.#random;
    if (random.below(3) > 0)
      return { op: random.pick(["sweep", "clear", "build", "build"] as const) };
    return { op: random.pick(["create", "create", "drop"]), ...random.pick(indexes) };
  }

  #some<T>(countMax: number, draw: () => T): T[] {
    return Array.from({ length: this.#random.below(countMax + 1) }, draw);
  }

  #maybe<T>(value: T, oneIn = 3): T | null {
    return this.#random.below(oneIn) === 0 ? value : null;
  }

  #key(): string {
    return `user/${this.#random.below(8)}`;
  }

  #user(): Uint8Array {
    const random = this.#random;
    const email =
      random.below(8) === 0 ? null : random.pick([1, "a", "b", "c", "d", "e", "größer"]);
    const tags = this.#some(3, () => random.below(4));
    return Buffer.from(JSON.stringify({ email, tags, age: random.below(3) }));
  }

  /** Leases, tokens and streams are named by the revision of their entry. */
  #recent(): number {
    return Math.max(1, this.#now.revision - this.#random.below(12));
  }

  #transaction(): TransactionCommand {
    const operation = () =>
      this.#random.pick([this.#ofKey(), this.#ofKey(), this.#ofOthers(), this.#ofStream()]);
    return {
      op: "transaction",
      conditions: this.#random.below(3) === 0 ? this.#some(2, () => this.#condition()) : [],
      then: [operation(), ...this.#some(1, operation)],
      otherwise: this.#some(1, operation),
    };
  }

  #condition(): TransactionCondition {
    const [random, key] = [this.#random, this.#key()];
    const not = random.below(2) === 0;
    const list = {
      range: prefixRange("user/"),
      index: this.#maybe({ ...random.pick(indexes), equals: this.#some(1, () => "a") }, 2),
      reverse: not,
      revision: this.#recent(),
      count: random.below(6),
      last: this.#maybe(key),
    };
    return random.pick<TransactionCondition>([
      { kind: "exists", key, not },
      { kind: random.pick(["revision", "createRevision"]), key, not, revision: this.#recent() },
      { kind: "value", key, not, value: this.#user() },
      { kind: "holder", key: "lock", not, token: this.#recent() },
      { kind: "unchanged", key: "user/", not: false, list },
      { kind: "unchanged", key: "user/", not: false, list },
    ]);
  }

  #ofKey(): TransactionOperation {
    const [random, key, range] = [this.#random, this.#key(), prefixRange("user/")];
    const deadline = random.pick([{}, { ttlMs: 30 }, { expiresAtMs: this.#now.timeMs + 30 }]);
    const put = { op: "put", key, value: this.#user(), contentType: this.#maybe("a/b") } as const;
    const [min, max] = [this.#maybe(-2n), this.#maybe(5n)];
    return random.pick<TransactionOperation>([
      ...Array.from({ length: 6 }, () => ({ ...put, ...deadline })),
      { ...put, ...random.pick([{ lease: this.#recent() }, { keepsDeadline: true } as const]) },
      { op: "touch", key, ...deadline },
      { op: random.pick(["delete", "get", "revision", "getdel"]), key },
      { op: "deleteRange", range, limit: this.#maybe(2, 2) },
      { op: "range", range, limit: 3 },
      { op: "incr", key: "count", by: random.pick([-3n, 2n]), min, max, ttlMs: 100 },
      { op: random.pick(["max", "min"]), key: "count", value: BigInt(random.below(9)) },
      { op: "append", key, value: Buffer.from(" ") },
    ]);
  }

  #ofOthers(): TransactionOperation {
    const [random, number, value] = [this.#random, this.#recent(), Buffer.from("holder")];
    const waits = random.below(2) === 0;
    return random.pick<TransactionOperation>([
      { op: "leaseGrant", ttlMs: 100 },
      { op: random.pick(["leaseRenew", "leaseRevoke"]), lease: number },
      { op: "join", key: "lock", value, lease: this.#maybe(number), ttlMs: 50, waits },
      { op: "leave", key: "lock", token: number },
      { op: "setValue", key: "lock", token: number, value },
      { op: random.pick(["holdDates", "resumeDates", "resumeDates", "keepJobHistory"]) },
      { op: "migrateJobs" },
    ]);
  }

  #ofStream(): TransactionOperation {
    const random = this.#random;
    const actions = ["create", "append", "write", "write", "restart", "renew", "delete"] as const;
    const life = random.pick([{}, { idleMs: 60 }, { dateMs: this.#now.timeMs + 90 }]);
    const producer = { id: "p", epoch: random.below(2), seq: random.below(2) };
    return {
      ...streamOperation(`chat/${random.below(3)}`, random.pick(actions)),
      ...life,
      value: Buffer.from(random.pick(["", "[1]", '["a","b"]'])),
      contentType: "application/json",
      closes: random.below(8) === 0,
      keepMs: this.#maybe(40),
      after: this.#maybe({ start: this.#recent(), at: 0 }, 10),
      offset: this.#maybe({ start: 1, at: this.#now.revision }, 10),
      seq: this.#maybe(String(random.below(9)), 6),
      owner: this.#maybe(random.pick(["one", "other"]), 6),
      producer: this.#maybe(producer, 5),
    };
  }
}
