/** The groups of a queue in the state machine, against a model, under every command that moves a job. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../../server/app/domains.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { SeededRandom } from "../../../../../lab/world/random.ts";
import { must } from "../../../../../server/base/assert.ts";
import * as moves from "./key-moves.ts";
import type { Index } from "../../../../../server/raft/entry.ts";
import type { Command } from "../../../../../server/state/commands/command.ts";
import {
  isInJobGroupLane,
  jobOfKey,
  jobStateBytes,
  jobToken,
  jobValueKey,
  partsOfToken,
  tokenAt,
  tokenOfDueKey,
} from "../../../../../server/domains/jobs/state/job-rows.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import type {
  TransactionCommandResult,
  TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import {
  jobGroupIn,
  jobGroupKeyOf,
  laneOfJobGroup,
} from "../../../../../server/domains/jobs/state/job-groups.ts";
import {
  jobStateIn,
  triedState,
  untriedState,
} from "../../../../../server/domains/jobs/state/job-state.ts";
import { rulesIn } from "../../../../../server/state/rules.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import { knownFeatures } from "../../../../../server/state/features/known-features.ts";
import type { JobOptions } from "../../../../../server/domains/jobs/store/job-port.ts";
import { keyedFeatures } from "../../../state/earlier-features.ts";
import { firstTokenOf, putJobInOrder } from "../../../../../server/domains/jobs/store/new-jobs.ts";
import { inKeyForm } from "./key-form.ts";
import type { NextJobsResult } from "../../../../../server/domains/jobs/state/job-operations.ts";
import { seeds } from "./seeds.ts";

const idOf = (token: string): string => partsOfToken(token)?.id ?? "";

class Queue {
  readonly stored = new Map<string, Row>();
  nowMs = 1e12;
  changes = 0;
  entries = 0;
  readonly #rows = new MapRows(this.stored, () => this.changes++);
  readonly #requests = new MapRequests();
  readonly #rules;

  constructor(features = knownFeatures) {
    this.#rules = rulesIn({ features });
  }

  run(command: Command) {
    const entry = { index: ++this.entries as Index, timeMs: this.nowMs };
    return execute(this.#rows, this.#requests, { command, entry, rules: this.#rules });
  }

  attempt(then: TransactionOperation[]) {
    return this.run({ op: "transaction", conditions: [], then, otherwise: [] });
  }

  do(...then: TransactionOperation[]) {
    const done = this.attempt(then);
    assert.is(done.op, "transaction");
    return (done as TransactionCommandResult).results;
  }

  adding(options: JobOptions): TransactionOperation {
    const content = { value: new Uint8Array(1), contentType: null, keysIfFailed: [] };
    const job = { ...content, delayMs: 0, retryMs: [5], options };
    return putJobInOrder("q", firstTokenOf(job, this.nowMs, { next: () => "" }), job);
  }

  next(finish: readonly string[], take: number) {
    const exchange = { op: "nextJobs", queue: "q", finish, take, leaseMs: 20 } as const;
    return this.do({ ...exchange, wallMs: this.nowMs })[0] as NextJobsResult;
  }

  /** In the order of their keys. */
  jobs(queue = "q") {
    const keys = inKeyForm(this.stored);
    return [...keys.values()]
      .flatMap((row) => {
        const job = jobOfKey(row.key);
        if (job?.queue !== queue) return [];
        const found = must(keys.get(jobValueKey(queue, job.id)), "a job has a value");
        const clocks = { logMs: this.nowMs, wallMs: this.nowMs };
        const [token, state] = [tokenOfDueKey(queue, row.key), jobStateIn(row.value)];
        return [{ ...job, row, token, state, found, clocks }];
      })
      .sort((a, b) => (a.token < b.token ? -1 : 1));
  }
}

const limits: Record<string, number | undefined> = { a: 1, b: 1, c: 3, d: undefined };

class Story {
  #queue = new Queue();
  readonly #random: SeededRandom;
  /** The unfinished jobs of each group, in their order. */
  readonly #lines = new Map(Object.keys(limits).map((group) => [group, [] as string[]]));
  readonly #started = new Set<string>();
  /** The token that the add of each job has returned, until the job moves. */
  readonly #firstTokens = new Map<string, string>();
  readonly #oldTokens: string[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  run(): void {
    for (let step = 0; step < 300; step++) {
      this.#queue.nowMs += this.#random.pick([0, 0, 1, 3, 25]);
      this.#step();
      this.#check();
    }
    const queue = this.#queue;
    for (let cycle = 0; queue.jobs().length > 0; cycle++, queue.nowMs += 6) {
      assert.ok(cycle < 200, "the queue drains");
      this.#next(this.#taken(), 4);
    }
    assert.not.ok([...queue.stored.keys()].some((key) => key.startsWith("\0group/")));
  }

  #taken() {
    return this.#queue.jobs().filter(({ state }) => state.isTaken);
  }

  #step(): void {
    const [queue, random] = [this.#queue, this.#random];
    const some = <T>(list: T[]): T | undefined => list[random.below(list.length || 1)];
    const [taken, any] = [some(this.#taken()), some(queue.jobs())];
    const kind = random.below(100);
    if (kind < 25) this.#add();
    else if (kind < 53)
      this.#next(
        this.#taken().filter(() => random.below(2)),
        random.below(6),
      );
    else if (kind < 67 && taken) {
      const state = random.pick([taken.state, triedState(taken.state), untriedState(taken.state)]);
      const to = tokenAt(taken.token, queue.nowMs + (state.isTaken ? 21 : 5));
      queue.run(moves.moveOf("q", { from: taken.token, to, state }));
    } else if (kind < 72 && taken) this.#fail(taken.token);
    else if (kind < 76 && any) {
      queue.run(random.pick([moves.withdrawalOf, moves.cancellationOf])("q", any.token));
      this.#leave(any.id);
    } else if (kind < 80) this.#withdraw(some([...this.#firstTokens.values(), ...this.#oldTokens]));
    else if (kind < 86) {
      const failed = some(queue.jobs("q/failed"));
      if (failed === undefined) return;
      // The clock of the node may be behind.
      queue.run(moves.retryOf("q", { ...failed, clocks: { logMs: queue.nowMs - 50, wallMs: 0 } }));
      this.#lines.get(failed.state.group ?? "")?.push(failed.id);
    } else if (kind < 88 && any) {
      const gone = queue.jobs().filter(({ token }) => token >= any.token);
      const limit = 1 + random.below(5);
      queue.do({
        op: "deleteRange",
        addresses: "delete",
        range: { ...prefixRange("q/due/"), start: any.row.key },
        limit,
      });
      for (const { id, found } of gone.slice(0, limit)) {
        queue.run({ op: "delete", key: found.key });
        this.#leave(id);
      }
    } else if (kind < 92 && taken) {
      const finish = { op: "finishJob", queue: "q", token: taken.token, result: null } as const;
      queue.do(queue.adding({ id: taken.id, group: "a", groupMax: 1 }), finish);
      this.#leave(taken.id);
      this.#lines.get("a")?.push(taken.id);
    } else if (kind < 95 && taken) queue.run({ op: "put", ...taken.row });
    else if (kind >= 98) this.#import();
  }

  #add(): void {
    const [queue, random] = [this.#queue, this.#random];
    const jobs = Array.from({ length: 1 + random.below(3) }, () => {
      const group = ["a", "b", "c", "d"][random.below(5)];
      const priority = group ? 0 : random.below(3) - 1;
      return { id: `j${random.below(60)}`, group, groupMax: limits[group ?? ""], priority };
    });
    const adds = jobs.map((job) => queue.adding(job));
    const position = this.#firstWithIdOfOtherGroup(jobs);
    if (position >= 0) {
      const why = { reason: "idOfOtherGroup", key: null, numbers: [] };
      assert.equal(queue.attempt(adds), { op: "failed", position, why });
      return;
    }
    const results = queue.do(...adds);
    for (const [at, { id, group }] of jobs.entries()) {
      const result = results[at];
      if (result?.op !== "putJob" || !result.isAdded || group === undefined) continue;
      this.#lines.get(group)?.push(id);
      this.#firstTokens.set(id, result.token);
      // A later job with this id must not get the same token.
      queue.nowMs++;
    }
  }

  /** The position of the first job whose id a job of another group holds, or -1. */
  #firstWithIdOfOtherGroup(jobs: readonly { id: string; group: string | undefined }[]): number {
    const stored = [...this.#queue.jobs("q/failed"), ...this.#queue.jobs()];
    const groups = new Map(stored.map(({ id, state }) => [id, state.group]));
    return jobs.findIndex(({ id, group }) => {
      if (!groups.has(id)) groups.set(id, group);
      return group !== undefined && (groups.get(id) ?? group) !== group;
    });
  }

  #withdraw(token: string | undefined): void {
    if (token === undefined) return;
    const isValid = this.#firstTokens.get(idOf(token)) === token;
    const deleted = Number(isValid);
    assert.equal(this.#queue.do(...moves.withdrawalOf("q", token).then), [
      { op: "delete", deleted },
    ]);
    if (isValid) this.#leave(idOf(token));
  }

  #next(finish: readonly { id: string; token: string }[], take: number): void {
    const tokens = finish.map(({ token }) => token);
    const { taken, usedUp } = this.#queue.next(tokens, take);
    for (const { id } of finish) this.#leave(id);
    for (const id of taken.map(idOf)) {
      for (const [group, line] of this.#lines) {
        const earlier = line.slice(0, Math.max(0, line.indexOf(id)));
        assert.equal(
          earlier.filter((each) => !this.#started.has(each)),
          [],
          `${id} overtakes`,
        );
        assert.ok(earlier.length < (limits[group] ?? Infinity), `${id} exceeds the limit`);
      }
      this.#started.add(id);
      this.#outdate(id);
    }
    if (taken.length + usedUp.length < take)
      for (const [group, line] of this.#lines) {
        const idle = line.slice(0, limits[group]).filter((id) => !this.#started.has(id));
        assert.equal(idle, [], "a worker stays idle beside a job that may start");
      }
    for (const token of usedUp) this.#fail(token);
  }

  #fail(token: string): void {
    this.#queue.run(
      moves.lastMoveOf(
        "q",
        must(
          this.#queue.jobs().find((job) => job.token === token),
          "the job is there",
        ),
      ),
    );
    this.#leave(idOf(token));
  }

  #outdate(id: string): void {
    const token = this.#firstTokens.get(id);
    if (token !== undefined) this.#oldTokens.push(token);
    this.#firstTokens.delete(id);
  }

  #leave(id: string): void {
    this.#started.delete(id);
    this.#outdate(id);
    for (const [group, line] of this.#lines)
      this.#lines.set(
        group,
        line.filter((each) => each !== id),
      );
  }

  /** As after an export: no hidden rows, the values first, and the states in the order of their keys. */
  #import(): void {
    const old = this.#queue;
    this.#queue = Object.assign(new Queue(), { nowMs: old.nowMs });
    const states = [...old.jobs(), ...old.jobs("q/failed")];
    for (const row of [...states.map(({ found }) => found), ...states.map((job) => job.row)])
      this.#queue.run({ op: "put", ...row });
    this.#firstTokens.clear();
  }

  #check(): void {
    for (const [group, line] of this.#lines) {
      const own = this.#queue.jobs().filter(({ state }) => state.group === group);
      const outside = own.filter(({ lane }) => !isInJobGroupLane(lane)).length;
      const row = this.#queue.stored.get(jobGroupKeyOf("q", laneOfJobGroup(group)));
      assert.equal(own.map(({ id }) => id).sort(), line.toSorted());
      assert.is(jobGroupIn(row ?? null).released, outside);
      assert.ok(outside <= (limits[group] ?? Infinity), `${group} exceeds its limit`);
      assert.ok(outside > 0 || own.length === 0, `${group} is stranded`);
    }
  }
}

test("groups keep their order and their limits, strand no job, and leave no row", () => {
  for (const seed of seeds(60)) {
    try {
      new Story(seed).run();
    } catch (cause) {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
    }
  }
});

/** Adds 256 jobs and works them off, 64 at a time. */
function costOf(options: JobOptions) {
  const queue = new Queue();
  for (let first = 0; first < 256; first += 64, queue.nowMs++)
    queue.do(
      ...Array.from({ length: 64 }, (_, at) => queue.adding({ ...options, id: `j${first + at}` })),
    );
  const added = queue.entries;
  for (let { taken } = queue.next([], 64); taken.length > 0; queue.nowMs++)
    ({ taken } = queue.next(taken, 64));
  return { changes: Math.round(queue.changes / 256), entries: queue.entries - added };
}

test("a plain job changes its record three times, and a lone group fills whole requests", () => {
  assert.equal(costOf({}), { changes: 3, entries: 5 });
  assert.equal(costOf({ group: "g" }), { changes: 4, entries: 5 });
  assert.is(costOf({ group: "g", groupMax: 1 }).entries, 257);
});

test("groups take turns within one request, after higher and before lower priorities", () => {
  const queue = new Queue();
  const jobs = ["a1", "a2", "a3", "a4", "b1", "b2", "c1"].map((id) => ({
    id,
    group: id.charAt(0),
  }));
  const others = [{ id: "low", priority: -1 }, { id: "high", priority: 1 }, { id: "plain" }];
  for (const job of [...jobs, ...others]) queue.do(queue.adding(job));
  assert.is(queue.next([], 20).taken.map(idOf).join(" "), "high a1 b1 c1 plain a2 b2 a3 a4 low");
});

test("without the feature, a group in a state and a key in a lane change what they did in 1.3.0", () => {
  const queue = new Queue(
    keyedFeatures.filter((name) => name !== "job-groups" && name !== "step-records"),
  );
  const put = (key: string, value: Uint8Array = new Uint8Array()) =>
    queue.run({ op: "put", key, value, contentType: null });
  const state = jobStateBytes({ attempt: 0, errorDetail: "x", group: "g", groupMax: 1 });
  const [plain, waiting] = [jobToken(1, "a"), jobToken(1, "b", laneOfJobGroup("g"))];
  for (const token of [plain, waiting]) {
    put(jobValueKey("q", idOf(token)));
    put(`q/due/${token}`, state);
  }
  const { taken } = queue.next([], 2);
  assert.equal(taken.map(idOf), ["a"]);
  const after = queue.stored.get(`q/due/${taken[0]}`)?.value;
  assert.is(new TextDecoder().decode(after), '{"attempt":1,"isTaken":true}');
  assert.equal(
    [...queue.stored.keys()].filter((key) => key.startsWith("\0")),
    ["\0job/q\0a"],
  );
});

test.run();
