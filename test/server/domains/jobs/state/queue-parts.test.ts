/**
 * Runs random commands on a state machine that hides parts from a random entry on. Two models check it: a machine that keeps all parts
 * as keys, and a map of the user's keys, whose names look like those of parts.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "uvu";
import "../../../../../server/app/domains.ts";
import { progressPrefix, progressType } from "../../../../../client/wire/job-progress.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { sliceLimits } from "../../../../../server/domains/jobs/state/job-migration.ts";
import {
  jobOfValueKey,
  receiptType,
  tokenOf,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Job } from "../../../../../server/domains/jobs/state/job-record.ts";
import { leftProgressPrefix } from "../../../../../server/domains/jobs/state/left-progress.ts";
import { isAddress, partPrefix } from "../../../../../server/domains/jobs/state/part-addresses.ts";
import { isMovingParts } from "../../../../../server/domains/jobs/state/part-migration.ts";
import { PartReader } from "../../../../../server/domains/jobs/state/queue-parts.ts";
import { index } from "../../../../../server/raft/entry.ts";
import { answerQuery } from "../../../../../server/state/answer-query.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import { prefixRange, type KeyRange } from "../../../../../server/state/commands/key-range.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import type { PutOperation } from "../../../../../server/state/commands/transaction.ts";
import { knownFeatures } from "../../../../../server/state/features/known-features.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import { list } from "../../../../../server/state/keys/listing.ts";
import { isHidden } from "../../../../../server/state/rows/hidden-rows.ts";
import { Overlay } from "../../../../../server/state/rows/rows.ts";
import { rulesIn } from "../../../../../server/state/rules.ts";
import { DrawnCommands, transactionWith } from "./drawn-job-commands.ts";
import { inKeyForm, jobInRow } from "./key-form.ts";
import { recapHeadPrefix } from "../../../../../server/domains/jobs/state/sheet-codec.ts";
import { seeds } from "./seeds.ts";

const put = (key: string, text: string, more: Partial<PutOperation> = {}): PutOperation => ({
  op: "put",
  key,
  value: Buffer.from(text),
  contentType: null,
  ...more,
});

const [state, day] = ['{"attempt":1,"keepResultMs":5}', { ttlMs: 86_400_000 }];

/** Each lacks one condition of a part. */
const ofUser = [
  put("q/7", "an order"),
  put("q/job/7", state),
  put("q/job/8.done", state),
  put("q/job/8.result", "beside a `.done` without a deadline", day),
  put("q/job/9.done", "no state", day),
  put("q/job/9.parent", "no state", day),
  put("q/job/9.result", "beside no state", day),
  put("q/job/9.steps000", '{"name":"a"}\n', { contentType: "application/x-ndjson" }),
  put("q/job/kept.result", "beside an id that keeps no result", day),
  put("q/job/ended.result", "without a deadline"),
  put("q/job/9.steps", '{"name":"a","at":0,"kind":"step"}\n'),
  put("q/progress/mine", "1", { contentType: "application/json" }),
  put("q/imported/by", "me", { contentType: progressType }),
  put("invoice/due/_limit", "500"),
  put("invoice/due/_paused", "until May"),
  put("q/progress", "1", { contentType: progressType }),
];

/** An import may write each of them. */
const ofQueue = [
  put("q/job/kept.done", '{"attempt":1}', day),
  put("q/job/ended.done", state, day),
  put("q/job/orphan.steps000", '{"name":"a","at":0,"kind":"step"}\n'),
  put("q/progress/j1", "1", { contentType: progressType, ttlMs: 30 }),
  put("q/progress/a/b", "2", { contentType: progressType, ...day }),
  put("q/imported/r", "", { contentType: receiptType }),
  put("other/due/_paused", ""),
  put("other/due/_limit", '{"max":1,"perMs":5}'),
];
const lateImport = [put("q/job/late.result", "r", day), put("q/job/late.done", state, day)];

const shape = { after: null, reverse: false, keysOnly: false, bytesMax: Infinity, groups: null };
const everything = { start: "\u0001", end: "~" };

const lineOf = ({ key, value, contentType, expiresMs }: Row): string =>
  `${key} ${contentType} ${expiresMs} ${Buffer.from(value.subarray(0, 300)).toString()}`;

class Machine {
  readonly stored = new Map<string, Row>();
  readonly rows = new MapRows(this.stored);
  features: readonly string[] = knownFeatures.filter((name) => name !== "queue-parts");
  readonly #requests = new MapRequests();

  run(command: Command, revision: number, timeMs: number) {
    const entry = { index: index(revision), timeMs };
    return execute(this.rows, this.#requests, { command, entry, rules: rulesIn(this) });
  }

  get jobs(): Job[] {
    return [...this.stored.values()].flatMap((row) => jobInRow(row) ?? []);
  }

  list(range: KeyRange, withAddresses = false): readonly Row[] {
    const query = { type: "list", range, limit: 1_000, withAddresses, ...shape } as const;
    const answer = answerQuery(this.rows, query, index(0));
    return answer.type === "list" ? answer.rows : [];
  }

  get(key: string): Row[] {
    const answer = answerQuery(this.rows, { type: "get", key }, index(0));
    return answer.type === "get" && answer.row ? [answer.row] : [];
  }
}

const reached = new Set<string>();

class Comparison {
  readonly #random: SeededRandom;
  readonly #commands: DrawnCommands;
  readonly #plain = new Machine();
  readonly #hiding = new Machine();
  readonly #userKeys = new Set<string>();
  #hasFeature = false;
  #revision = 0;
  #timeMs = 1e12;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.#commands = new DrawnCommands(this.#random);
    this.#commands.hasMoves = this.#commands.hasUncontestedIds = true;
  }

  run(stepCount: number): void {
    const random = this.#random;
    const [enabledAt, sliceShare] = [random.below(stepCount), random.pick([0, 0.2, 0.7])];
    for (let step = 0; step < stepCount; step++) {
      if (step === enabledAt) [this.#hiding.features, this.#hasFeature] = [knownFeatures, true];
      if (this.#hasFeature && random.float() < sliceShare) this.#slice();
      this.#timeMs += random.pick([0, 0, 1, 3, 25]);
      const kind = random.below(13);
      if (kind < 2) this.#putKeysOfUser();
      else if (kind === 2) this.#step(transactionWith([], random.pick(ofQueue)));
      else if (kind === 3) for (const each of lateImport) this.#step(transactionWith([], each));
      else if (kind === 4 && this.#hasFeature) this.#deleteRange();
      else if (kind === 5) this.#reportProgress();
      else this.#step(this.#commands.next(this.#all(this.#plain), this.#timeMs));
      this.#compare();
    }
    while (isMovingParts(this.#hiding.rows)) this.#slice();
    this.#compare();
  }

  #all = ({ stored }: Machine): Row[] =>
    [...inKeyForm(stored).values()]
      .filter(({ key }) => !isHidden(key))
      .sort((a, b) => (a.key < b.key ? -1 : 1));

  #slice(): void {
    const keyCount = this.#hiding.list(everything).length;
    this.#hiding.run(transactionWith([], { op: "migrateParts" }), ++this.#revision, this.#timeMs);
    if (this.#hiding.list(everything).length < keyCount) reached.add("a slice moves a part");
  }

  #putKeysOfUser(): void {
    const has = (name: string): boolean => this.#plain.stored.has(`q/job/ended.${name}`);
    // A new key with this name would be read as the result, so it is rejected.
    const isTaken = this.#hasFeature && has("done") && !has("result");
    const puts = ofUser
      .filter(() => this.#random.below(3) === 0)
      .filter(({ key }) => !isTaken || key !== "q/job/ended.result");
    this.#step(transactionWith([], ...puts));
    for (const { key } of puts) this.#userKeys.add(key);
  }

  #reportProgress(): void {
    const more = { contentType: progressType, ...this.#random.pick([{ ttlMs: 30 }, day]) };
    const puts = this.#plain.jobs.map((job) =>
      put(progressPrefix(job.queue) + (job.state.id ?? job.id), "3", more),
    );
    this.#step(transactionWith([], ...puts));
  }

  #step(command: Command): void {
    this.#revision++;
    const before = this.#plain.jobs;
    const [expected, found] = [this.#plain, this.#hiding].map((each) => {
      const result = each.run(command, this.#revision, this.#timeMs);
      return result.op === "expired" ? null : result;
    });
    assert.deepEqual(found, expected);
    if (this.#hasFeature) this.#noteLeftProgress(before);
    // A drawn command may delete a range with all that it has.
    for (const key of this.#userKeys) if (!this.#plain.stored.has(key)) this.#userKeys.delete(key);
  }

  /** Only the feature notes the progress that a job of a group leaves. So the model writes these rows as keys. */
  #noteLeftProgress(before: readonly Job[]): void {
    const { jobs, stored, rows } = this.#plain;
    for (const { key, queue, id: own, state: last, createRevision } of before) {
      const { id = own, group } = last;
      const progress = stored.get(progressPrefix(queue) + id);
      if (group === undefined || progress?.contentType !== progressType) continue;
      if (jobs.some((job) => job.key === key && job.createRevision === createRevision)) continue;
      const note = put(leftProgressPrefix(queue, group) + own, id);
      rows.put({ ...note, expiresMs: progress.expiresMs }, index(this.#revision));
      reached.add("a job of a group leaves progress");
    }
  }

  #deleteRange(): void {
    const prefix = this.#random.pick(["q/", "q/job/", "q/progress/", "q/due/", "other", "invoice"]);
    const addresses = this.#random.below(2) === 0 ? undefined : "keep";
    const inRange = this.#all(this.#plain).flatMap(({ key }) =>
      key.startsWith(prefix) ? key : [],
    );
    const own = inRange.filter((key) => this.#userKeys.has(key));
    const hasRecaps = prefix === "q/" && this.#hiding.rows.get(`${recapHeadPrefix}q`) !== null;
    const hasQueue =
      hasRecaps || inRange.some((key) => !own.includes(key) && jobOfValueKey(key) === null);
    const deletion = { op: "deleteRange", range: prefixRange(prefix), limit: null } as const;
    const command = transactionWith([], { ...deletion, addresses });
    const result = this.#hiding.run(command, ++this.#revision, this.#timeMs);
    const isRejected = hasQueue && addresses === undefined;
    reached.add(`${addresses ?? "no choice"} ${hasQueue ? "with" : "without"} a queue`);
    assert.equal(result.op, isRejected ? "failed" : "transaction");
    if (result.op !== "transaction") return;
    assert.deepEqual(result.results, [{ op: "deleteRange", deleted: own.length }]);
    const deletes = own.map((key) => ({ op: "delete", key }) as const);
    this.#plain.run(transactionWith([], ...deletes), this.#revision, this.#timeMs);
    for (const key of own) this.#userKeys.delete(key);
  }

  #compare(): void {
    const [plain, hiding] = [this.#plain, this.#hiding];
    const assertAlike = (read: (machine: Machine) => readonly Row[]): void =>
      assert.deepEqual(read(hiding).map(lineOf), read(plain).map(lineOf));
    const all = this.#all(plain);
    assertAlike(this.#all);
    // The order in which jobs have ended follows from these revisions.
    const endsIn = (machine: Machine) =>
      this.#all(machine).flatMap((row) => (row.key.endsWith(".done") ? row.createRevision : []));
    assert.deepEqual(endsIn(hiding), endsIn(plain));
    assertAlike((machine) => machine.list(everything, true));
    assertAlike((machine) => all.flatMap(({ key }) => machine.get(key)));
    for (const prefix of ["q/due/", "q/progress/", "q/imported/", "q/job/j1.", "q/job/late."])
      assertAlike((machine) => machine.list(prefixRange(prefix)));
    for (const key of hiding.stored.keys())
      assert.ok(!hiding.stored.has(partPrefix + key), `${key} is in both places`);
    const shown = hiding.list(everything).map(({ key }) => key);
    const isDone = !isMovingParts(hiding.rows);
    assert.deepEqual(
      shown.filter((key) => isDone || this.#userKeys.has(key)),
      [...this.#userKeys].sort(),
    );
  }
}

test("hidden parts behave as keys did, and the keys of a user neither vanish nor meet a part", () => {
  const realLimits = { ...sliceLimits };
  Object.assign(sliceLimits, { keys: 5, jobs: 2 });
  try {
    for (const seed of seeds(10)) {
      try {
        new Comparison(seed).run(60);
      } catch (cause) {
        throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
      }
    }
    assert.equal(reached.size, 6, [...reached].join());
  } finally {
    Object.assign(sliceLimits, realLimits);
  }
});

test("a job looks for no part among the keys, unless its queue has keys", () => {
  const machine = Object.assign(new Machine(), { features: knownFeatures });
  const asked: string[] = [];
  for (const name of ["get", "revisions", "remove"] as const) {
    const read = machine.rows[name].bind(machine.rows);
    Object.assign(machine.rows, { [name]: (key: string) => (asked.push(key), read(key)) });
  }
  const [queue, token] = ["q", tokenOf({ lane: "", dueMs: 1, ordinal: 0, id: "7" })];
  const added = { queue, token, state: Buffer.from(state), value: Buffer.from("") };
  const adding = transactionWith([], { op: "putJob", ...added, contentType: null });
  const ending = transactionWith(
    [],
    put("q/job/8.done", state, day),
    put("q/job/8.result", "", day),
  );
  for (const command of [adding, ending])
    assert.equal(machine.run(command, 1, 1).op, "transaction");
  assert.deepEqual(
    asked.filter((key) => key.startsWith("q/job/") && isAddress(key)),
    [],
  );
  assert.ok(!asked.includes(`${partPrefix}q/job/7.result`));
});

test("a list that stops at deleted rows continues with every key and every part", () => {
  const random = new SeededRandom(1);
  for (let run = 0; run < 200; run++) {
    const base = new MapRows(new Map());
    const rows = new Overlay(base);
    const expected: string[] = [];
    for (const name of "abcdefghij") {
      const address = `q/progress/${name}`;
      const places = [address, partPrefix + address];
      const kept = random.pick([...places, ""]);
      for (const key of places) base.put(put(key, ""), index(1));
      for (const key of places) if (key !== kept) rows.remove(key);
      if (kept !== "") expected.push(address);
    }
    const [reverse, goneMax] = [random.below(2) === 0, random.below(4)];
    const found: string[] = [];
    for (let range: KeyRange | null = prefixRange("q/progress/"); range !== null;) {
      const query = { type: "list", range, limit: 100, ...shape, reverse, goneMax } as const;
      const page = list(new PartReader(rows), query);
      found.push(...page.rows.map(({ key }) => key));
      range = page.rest;
    }
    assert.deepEqual(found, reverse ? expected.toReversed() : expected);
  }
});

test.run();
