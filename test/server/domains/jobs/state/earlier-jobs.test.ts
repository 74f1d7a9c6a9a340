/** What entries did to jobs before a feature. Logs and archives with such entries are still applied. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../../server/app/domains.ts";
import { MapRequests } from "../../../../../lab/state/map-requests.ts";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { index } from "../../../../../server/raft/entry.ts";
import { dueKey, jobValueKey } from "../../../../../server/domains/jobs/state/job-rows.ts";
import type { Row } from "../../../../../server/state/commands/row.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../../../../server/state/commands/transaction.ts";
import { concurrencyKey } from "../../../../../server/domains/jobs/state/job-gate.ts";
import { recordKeyOf } from "../../../../../server/domains/jobs/state/job-record.ts";
import { lineOf } from "../../../../../server/domains/jobs/state/step-pages.ts";
import { execute } from "../../../../../server/state/keys/execute.ts";
import type { Feature } from "../../../../../server/state/features/known-features.ts";
import { rulesIn } from "../../../../../server/state/rules.ts";

const withExchanges: readonly Feature[] = ["job-steps"];
const withOptions: readonly Feature[] = [...withExchanges, "job-options"];
const withJobTurns: readonly Feature[] = [...withOptions, "job-turns"];

class Queue {
  readonly stored = new Map<string, Row>();
  readonly #rows = new MapRows(this.stored, () => {});
  readonly #features: readonly Feature[];
  #entries = 0;

  constructor(features: readonly Feature[]) {
    this.#features = features;
  }

  put(key: string, text: string): void {
    this.#run({ op: "put", key, value: Buffer.from(text), contentType: null });
  }

  add(token: string, state: string): void {
    this.put(jobValueKey("q", token.slice(-1)), "value");
    this.put(dueKey("q", token), state);
  }

  step(token: string, isSignal: boolean): void {
    const line = lineOf({ kind: isSignal ? "signal" : "step", name: "s", at: 0, storedMs: 1 });
    this.#run({ op: "appendStep", queue: "q", token, isSignal, line });
  }

  /** The stored states of the taken jobs. */
  next(take: number, finish: readonly string[] = []): string[] {
    const result = this.#run({ op: "nextJobs", queue: "q", finish, take, leaseMs: 20 });
    const exchange = result.op === "transaction" ? result.results[0] : undefined;
    if (exchange?.op !== "nextJobs") throw new Error("the exchange has failed");
    const stateOf = (token: string) => this.stored.get(dueKey("q", token))?.value;
    return exchange.taken.map((token) => new TextDecoder().decode(stateOf(token)));
  }

  #run(operation: TransactionOperation) {
    const command = transactionOf([], operation);
    const entry = { index: index(++this.#entries), timeMs: 1_000 };
    const rules = rulesIn({ features: this.#features });
    return execute(this.#rows, new MapRequests(), { command, entry, rules });
  }
}

test("before job options, an exchange changes only the two rows of each job", () => {
  const queue = new Queue(withExchanges);
  const states = ['{"attempt":1,"retryMs":[5],"keysIfFailed":["q/x"]}', "{", '{"attempt":4}'];
  for (const [at, state] of states.entries()) queue.add(`0000000000000${at}-${9 - at}`, state);
  assert.equal(queue.next(3, ["00000000000002-7"]), [
    '{"attempt":2,"retryMs":[5],"keysIfFailed":["q/x"],"isTaken":true}',
    '{"attempt":1,"isTaken":true}',
  ]);
  assert.equal([...queue.stored.keys()].sort(), [
    "q/due/00000000001020-8",
    "q/due/00000000001020-9",
    "q/job/8",
    "q/job/9",
  ]);
});

test("before job-records, no entry keeps a trace that an import has brought", () => {
  const queue = new Queue([...withJobTurns, "job-groups", "step-records"]);
  const trace = '"traceparent":"00-a-b-01"';
  queue.add("00000000000001-a", `{"attempt":0,${trace}}`);
  assert.equal(queue.next(1), ['{"attempt":1,"isTaken":true}']);
  queue.add("00000000009000-b", `{"attempt":1,"isTaken":true,${trace}}`);
  queue.step("00000000009000-b", false);
  const suspension = '"suspension":{"wakeAt":1,"sinceMs":1}';
  queue.add("_r100w.00000000009000-c", `{"attempt":0,${suspension},${trace}}`);
  queue.step("_r100w.00000000009000-c", true);
  const values = [...queue.stored.values()].map(({ value }) => Buffer.from(value).toString());
  assert.equal(
    values.filter((value) => value.includes("traceparent")),
    [],
  );
});

test("before job options, a take drops the error of a job", () => {
  const queue = new Queue(withExchanges);
  queue.add("00000000000001-a", '{"attempt":1,"retryMs":[0],"error":"boom"}');
  assert.equal(queue.next(1), ['{"attempt":2,"retryMs":[0],"isTaken":true}']);
});

for (const [when, features, hasJobTurns] of [
  ["before", withOptions, false],
  ["with", withJobTurns, true],
] as const) {
  test(`${when} job-turns, a take ${hasJobTurns ? "keeps" : "drops"} the detail of an error`, () => {
    const queue = new Queue(features);
    queue.add("00000000000001-a", '{"attempt":1,"error":"e","errorDetail":"d"}');
    assert.is(queue.next(1)[0]?.includes("errorDetail"), hasJobTurns);
  });

  test(`${when} job-turns, a key with an ordinal is ${hasJobTurns ? "a" : "no"} job`, () => {
    const queue = new Queue(features);
    queue.add("00000000000001.00000000000001-a", "");
    assert.is(queue.stored.has(recordKeyOf("q", "a")), hasJobTurns);
    assert.is(queue.next(1).length, hasJobTurns ? 1 : 0);
  });

  test(`${when} job-turns, the row of the concurrency has ${hasJobTurns ? "an" : "no"} effect`, () => {
    const queue = new Queue(features);
    queue.put(concurrencyKey("q"), '{"max":1}');
    for (const id of "abc") queue.add(`00000000000001-${id}`, '{"attempt":0}');
    assert.is(queue.next(3).length, hasJobTurns ? 1 : 3);
    assert.is(
      [...queue.stored.keys()].some((key) => key.startsWith("\0taken/")),
      hasJobTurns,
    );
  });
}

test.run();
