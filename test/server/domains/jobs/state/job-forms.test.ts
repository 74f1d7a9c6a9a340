/** Runs random commands on several state machines, and compares the results. The machines store jobs as keys, store them as records, or migrate them. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "uvu";
import "../../../../../server/app/domains.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { must } from "../../../../../server/base/assert.ts";
import { index, type Index } from "../../../../../server/raft/entry.ts";
import { answerQuery } from "../../../../../server/state/answer-query.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import { transactionOf } from "../../../../../server/state/commands/transaction.ts";
import { knownFeatures } from "../../../../../server/state/features/known-features.ts";
import { jobGroupIn, jobGroupPrefix } from "../../../../../server/domains/jobs/state/job-groups.ts";
import {
  isMigrating,
  sliceLimits,
} from "../../../../../server/domains/jobs/state/job-migration.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import type { NewRow } from "../../../../../server/state/rows/rows.ts";
import { rulesIn } from "../../../../../server/state/rules.ts";
import { DrawnCommands, queues, transactionWith } from "./drawn-job-commands.ts";
import { keyedFeatures } from "../../../state/earlier-features.ts";
import { inKeyForm } from "./key-form.ts";
import { checkRecords } from "./record-checks.ts";
import { DebounceOrder, RecordRules, recordsIn } from "./record-rules.ts";
import { partMigrationKey } from "../../../../../server/domains/jobs/state/part-migration.ts";
import { addressOf } from "../../../../../server/state/rows/addressed-rows.ts";
import { seeds } from "./seeds.ts";

/** Keeps the bytes of each put, as a replica does until its next flush. So the caches of records and orders know them. */
class UnflushedRows extends MapRows {
  readonly #stored: Map<string, Row>;

  constructor(stored: Map<string, Row>) {
    super(stored);
    this.#stored = stored;
  }

  override put(row: NewRow, revision: Index) {
    const before = super.put(row, revision);
    this.#stored.set(row.key, { ...(this.#stored.get(row.key) as Row), value: row.value });
    return before;
  }
}

class Machine {
  readonly stored = new Map<string, Row>();
  readonly rows: MapRows;
  features: readonly string[];
  readonly #requests = new MapRequests();

  constructor(features: readonly string[], { isFlushed = true } = {}) {
    this.features = features;
    this.rows = isFlushed ? new MapRows(this.stored) : new UnflushedRows(this.stored);
  }

  run(command: Command, revision: number, timeMs: number) {
    const entry = { index: index(revision), timeMs };
    return execute(this.rows, this.#requests, { command, entry, rules: rulesIn(this) });
  }

  /** Only under a hold, a group remembers where the search in its lane begins. */
  get keys(): Row[] {
    const rows = [...inKeyForm(this.stored).values()];
    const withoutRest = (row: Row): Row => {
      const { released, front } = jobGroupIn(row);
      return { ...row, value: Buffer.from(JSON.stringify({ released, front })) };
    };
    return rows
      .map((row) => (row.key.startsWith(jobGroupPrefix) ? withoutRest(row) : row))
      .sort(byKey);
  }

  /** The results of the reads with which a node finds jobs. */
  read(keys: readonly string[]): unknown[] {
    const ranges = queues.map((queue) => prefixRange(`${queue}/due/`));
    const reads = transactionWith(
      [],
      ...keys.map((key) => ({ op: "get", key }) as const),
      ...ranges.map((range) => ({ op: "range", range, limit: 1_000 }) as const),
    );
    return [
      answerQuery(this.rows, { type: "transaction", reads }, index(0)),
      ...ranges.map((range) =>
        answerQuery(this.rows, { type: "count", range, limit: 1_000 }, index(0)),
      ),
    ];
  }
}

const byKey = (a: Row, b: Row): number => (a.key < b.key ? -1 : 1);

/** One line for each key. The migration gives the rows of a job new revisions. */
function textOf(value: unknown, { hasRevisions = false } = {}): string[] {
  const shown = (name: string, field: unknown): unknown => {
    if (!hasRevisions && /^(?:revision|createRevision)$/.test(name)) return undefined;
    if (typeof field === "bigint") return String(field);
    if (!(field instanceof Uint8Array)) return field;
    return `${Buffer.from(field.subarray(0, 400)).toString()} (${field.length})`;
  };
  const json = JSON.stringify(value, function (this: Record<string, unknown>, name) {
    // An expiry names the hidden row of a part.
    if (this["op"] === "expired" && name === "keys")
      return (this[name] as string[]).map(addressOf).sort();
    // A range counts a record once, and a job in keys twice.
    return this["op"] === "deleteRange" && name === "deleted" ? null : shown(name, this[name]);
  });
  return json.split('{"key"');
}

const plainKeys = {
  "order/job/7": '{"attempt":1}',
  "invoice/due/20270105120000-a": '{"sum":7}',
  "invoice/job/a": "paid",
  "exam/due/20270105120000-a": '{"attempt":2}',
};

const [seedCount, stepCount] = [20, 120];
const slice = transactionOf([], { op: "migrateJobs" });

class Comparison {
  readonly #random: SeededRandom;
  readonly #commands: DrawnCommands;
  readonly #held = new Machine(keyedFeatures);
  readonly #records = new Machine(knownFeatures);
  readonly #rules: RecordRules;
  readonly #order = new DebounceOrder();
  readonly #migrating = new Machine(keyedFeatures);
  readonly #unflushed = new Machine(keyedFeatures, { isFlushed: false });
  #machines = [this.#records, this.#held, this.#migrating, this.#unflushed];
  readonly #seed: number;
  #revision = 0;
  #timeMs = 1e12;

  constructor(seed: number, rules: RecordRules) {
    this.#seed = seed;
    this.#rules = rules;
    this.#random = new SeededRandom(seed);
    this.#commands = new DrawnCommands(this.#random);
    // A hold has other rules for debounced jobs and mixed ids. So in these runs `#records` begins under the hold too, and then migrates at once.
    this.#commands.hasDebounces = this.#commands.hasMixedIds = seed > seedCount / 2;
    if (this.#commands.hasDebounces) this.#records.features = keyedFeatures;
  }

  run(): void {
    const random = this.#random;
    const [holdEndsAt, sliceShare] = [random.below(stepCount), random.pick([0, 0.1, 0.5])];
    for (const [key, text] of Object.entries(plainKeys))
      this.#step({ op: "put", key, value: Buffer.from(text), contentType: null });
    for (let step = 0; step < stepCount; step++) {
      if (step === holdEndsAt) this.#endHold();
      if (step >= holdEndsAt && random.float() < sliceShare) this.#slice();
      this.#timeMs += random.pick([0, 0, 1, 3, 25]);
      this.#step(this.#commands.next(this.#records.keys, this.#timeMs));
    }
    while (isMigrating(this.#migrating.rows)) this.#slice();
    this.#compare([]);
    this.#checkEnd();
  }

  #endHold(): void {
    this.#migrating.features = this.#unflushed.features = knownFeatures;
    // The rules of a hold have no `moveJob`.
    this.#commands.hasMoves = this.#random.below(2) === 0 || this.#commands.hasDebounces;
    this.#commands.hasGroupGates = this.#commands.hasDebounces && this.#seed % 2 === 0;
    if (this.#commands.hasDebounces) {
      this.#records.features = knownFeatures;
      while (isMigrating(this.#records.rows))
        this.#records.run(slice, ++this.#revision, this.#timeMs);
    }
    if (this.#commands.hasMoves) this.#machines = [this.#records, this.#migrating, this.#unflushed];
  }

  #slice(): void {
    this.#revision++;
    for (const machine of [this.#migrating, this.#unflushed])
      machine.run(slice, this.#revision, this.#timeMs);
  }

  #step(command: Command): void {
    this.#revision++;
    try {
      const before = recordsIn(this.#records.stored);
      const results = this.#machines.map((each) => each.run(command, this.#revision, this.#timeMs));
      this.#compare(results);
      const after = recordsIn(this.#records.stored);
      this.#rules.check({ command, result: must(results[0], "it has run"), before, after });
      this.#order.check(after, this.#records.stored, this.#commands.hasMoves);
    } catch (cause) {
      const what = textOf(command).join('{"key"');
      throw new Error(`seed ${this.#seed}, entry ${this.#revision}, ${what}: ${String(cause)}`, {
        cause,
      });
    }
  }

  #compare(results: readonly unknown[]): void {
    const keys = this.#records.keys.map(({ key }) => key).filter((key) => key.includes("/job/"));
    const seen = this.#machines.map((each, at) => [results[at], each.keys, each.read(keys)]);
    const [expected, ...others] = seen.map((each) => textOf(each));
    for (const [at, other] of others.entries())
      if (other.join() !== expected?.join())
        assert.deepEqual({ at, other }, { at, other: expected });
    const [flushed, unflushed] = seen.slice(-2).map((each) => textOf(each, { hasRevisions: true }));
    assert.deepEqual(unflushed, flushed, "replicas differ");
    for (const { stored } of [this.#records, this.#migrating]) checkRecords(stored);
  }

  #checkEnd(): void {
    for (const machine of [this.#records, this.#migrating]) {
      const clear = (prefix: string) => {
        const deletion = {
          op: "deleteRange",
          range: prefixRange(prefix),
          limit: null,
          addresses: "delete",
        } as const;
        machine.run(transactionOf([], deletion), ++this.#revision, this.#timeMs);
      };
      for (const [key, text] of Object.entries(plainKeys))
        assert.equal(Buffer.from(machine.stored.get(key)?.value ?? []).toString(), text);
      for (const key of [...queues, ...Object.keys(plainKeys)]) clear(`${key.split("/")[0]}/`);
      assert.deepEqual(
        [...machine.stored.keys()].filter((key) => key !== partMigrationKey),
        ["\0job-migration"],
      );
    }
  }
}

test("jobs behave alike as keys, as records and during their migration, and leave no row", () => {
  const realLimits = { ...sliceLimits };
  Object.assign(sliceLimits, { keys: 7, jobs: 2 });
  try {
    const rules = new RecordRules();
    for (const seed of seeds(seedCount)) new Comparison(seed, rules).run();
    // Each new kind of draw changes all runs, so a rare case may need further seeds.
    for (let seed = seedCount + 1; rules.unreached.size > 0 && seed <= 2 * seedCount; seed++)
      new Comparison(seed, rules).run();
    assert.deepEqual([...rules.unreached], []);
  } finally {
    Object.assign(sliceLimits, realLimits);
  }
});

test.run();
