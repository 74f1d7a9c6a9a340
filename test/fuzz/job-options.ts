/**
 * The routes for the ids, dates, schedules, steps, results and limits of jobs, with any fields. A program also writes nonsense into the
 * rows of the queue. Every request ends without an internal error, and a request with a wrong field changes nothing.
 */

import * as assert from "uvu/assert";
import { JobScene } from "../server/domains/jobs/job-scene.ts";
import type { Tape } from "./tape.ts";

const odd: readonly unknown[] = [null, "", "\ud800", "\0", "1s", "-1", -1, 0.5, true, {}, [], [[]]];
const ids = ["a", "b", "a.done", "_s", "ä/~", "x".repeat(257)];
const cronParts = [
  "*",
  "*",
  "*",
  "0",
  "1",
  "31",
  "*/0",
  "*/7",
  "5-1",
  "1,2",
  "L",
  "5#9",
  "MON",
  "?",
  "15W",
];
const zones = ["UTC", "Europe/Berlin", "Australia/Lord_Howe", "+01:00", "Mars/Base"];
const dates = [
  "1970-01-01T00:00:01Z",
  "2031-02-30T00:00:00Z",
  "9999-12-31T23:59:59-23:59",
  "2031-01-01",
  1_000_500,
];
const states = ["due", "delayed", "taken", "failed"];
const stateFields = [
  "attempt",
  "isTaken",
  "retryMs",
  "keysIfFailed",
  "id",
  "error",
  "errorDetail",
  "keepIdMs",
  "keepResultMs",
  "schedule",
  "scheduledMs",
  "failure",
  "timing",
  "catchUp",
  "priority",
  "max",
  "perMs",
  "group",
  "groupMax",
  "clearedLeases",
  "suspension",
  "parent",
];
const strayKeys = [
  "due/~paused",
  "due/~limit",
  "due/~used",
  "due/_concurrency",
  "due/~s.",
  "due/~r100.x",
  "due/~s.00000000000001-a",
  "due/~r000w.00000000000001-b",
  "job/a",
  "job/a.done",
  "job/a.result",
  "job/a.steps000",
  "failed/job/a",
];

type Request = readonly [method: string, path: string, body?: object];

class Requests {
  readonly tokens = ["00000000000001-a"];
  readonly #tape: Tape;
  readonly #scene: JobScene;

  constructor(tape: Tape, scene: JobScene) {
    this.#tape = tape;
    this.#scene = scene;
  }

  #anything(): unknown {
    return this.#tape.once(3) ? this.#tape.edge() : this.#tape.pick(odd);
  }

  #mostly(values: readonly unknown[]): unknown {
    return this.#tape.once(16) ? this.#anything() : this.#tape.pick(values);
  }

  /** Each field is present once in `times`. */
  #some(times: number, fields: Record<string, readonly unknown[]>): object {
    const chosen = Object.entries(fields).filter(() => this.#tape.below(times) === 0);
    return Object.fromEntries(chosen.map(([name, values]) => [name, this.#mostly(values)]));
  }

  #query(values: readonly unknown[]): string {
    const value = this.#mostly(values);
    return encodeURIComponent(
      typeof value === "string" ? value.toWellFormed() : JSON.stringify(value),
    );
  }

  #content(): object {
    const options = { priority: [-100, 1, 100], keepResult: ["1s"], retry: [[], ["1ms"]] };
    return { value: "v", ...this.#some(3, options) };
  }

  #job(): object {
    const rare = this.#some(4, { at: dates, keepId: [0, "1s"], idUntil: ["taken", "ended"] });
    const grouping = this.#tape.once(2) && {
      group: this.#mostly(ids),
      ...this.#some(2, { groupMax: [1, 2] }),
    };
    return { ...this.#content(), id: this.#mostly(ids), ...rare, ...grouping };
  }

  #timing(): object {
    const tape = this.#tape;
    if (tape.once(2)) return { every: this.#mostly(["100ms", "1s", "3650d"]) };
    const parts = Array.from({ length: tape.pick([5, 5, 6, 7]) }, () => tape.pick(cronParts));
    const cron = this.#mostly([parts.join(" "), "* * * * * *", "0 0 30 2 *", "@daily"]);
    return { cron, ...this.#some(2, { timeZone: zones }) };
  }

  /** The operations of a step. */
  #step(token: string): object[] {
    const own = this.#tape.pick<Record<string, readonly unknown[]>>([
      { kind: ["step"], value: ["1", '","kind":"step"'] },
      { kind: ["sleep", "wait"], untilMs: [0, 2_000_000] },
      { kind: ["signal"] },
      { kind: ["children"], at: [0, 1], total: [2] },
    ]);
    const step = { op: "putStep", queue: "q", token, ...this.#some(1, { name: ids, ...own }) };
    return "total" in own ? [step, { op: "addJob", queue: "q", ...this.#content() }] : [step];
  }

  /** Deletes a row of the queue, or changes a field of its JSON, or writes something else there. */
  #damage(): object {
    const tape = this.#tape;
    const { rows } = this.#scene.store;
    const own = [...rows.keys()].filter((key) => key.startsWith("q/"));
    const key = own.length > 0 && tape.once(2) ? tape.pick(own) : `q/${tape.pick(strayKeys)}`;
    if (tape.once(4)) return { op: "delete", key };
    const text = new TextDecoder().decode(rows.get(key)?.value);
    const before = text.startsWith("{") ? (JSON.parse(text) as object) : {};
    const any = this.#anything();
    const inner = [
      { everyMs: any },
      { cron: any, timeZone: "UTC" },
      { atMs: any, priority: any },
      { sinceMs: 1, wakeAt: any, waitsFor: any },
      { queue: "q", id: "a", link: any, at: 0 },
    ];
    const field = tape.pick([any, any, [any], ...inner]);
    const value = tape.once(4)
      ? [[any, tape.edge()]]
      : { ...before, [tape.pick(stateFields)]: field };
    return { op: "put", key, value: JSON.stringify(value) };
  }

  next(): Request {
    const tape = this.#tape;
    const token = tape.pick(this.tokens.slice(-3));
    const id = (): string => this.#query(ids);
    const after = (): string => (tape.once(2) ? `after=${this.#query(this.tokens)}` : "");
    const txn = (operation: object): Request => ["POST", "/v1/txn", { then: [operation] }];
    const back = { error: ["boom", "ä".repeat(600)], retry: [false], tried: [false] };
    const finish = { result: ["r"], resultBase64: ["AA=="], contentType: ["text/plain"] };
    return tape.pick<() => Request>([
      () => ["POST", "q", this.#job()],
      () => ["POST", "q/add", { jobs: [this.#job(), this.#job()] }],
      () => txn({ op: "addJob", queue: "q", ...this.#job() }),
      () =>
        txn({
          op: "finishJob",
          queue: "q",
          token: this.#mostly([token]),
          ...this.#some(3, finish),
        }),
      () => txn(this.#damage()),
      () => txn(this.#damage()),
      () => ["POST", "q/take", {}],
      () => ["POST", "/v1/txn", { then: this.#step(token) }],
      () => ["POST", "q/signal", this.#some(1, { id: ids, name: ids, value: odd })],
      () => [
        "POST",
        `q/${token}/suspend`,
        this.#some(2, { at: dates, wakeAt: [1, 2], waitsFor: [["a"]] }),
      ],
      () => ["GET", tape.once(2) ? `q/steps?id=${id()}` : `q/steps?token=${token}&version=3`],
      () => ["POST", "q/next", { finish: tape.once(2) ? [token] : [], take: 3 }],
      () => ["POST", `q/${token}/back`, this.#some(2, back)],
      () => [tape.pick(["GET", "GET", "DELETE"]), `q/job?id=${id()}`],
      () => [
        "DELETE",
        `q/job?id=${id()}&${tape.pick(["running", "finished"])}=${this.#query([true])}`,
      ],
      () => ["GET", `q/list?state=${this.#query(states)}&limit=${this.#query([1, 9])}&${after()}`],
      () => ["GET", tape.once(2) ? "q/status" : `q/schedules?${after()}`],
      () => ["POST", "q/retry", this.#some(3, { id: ids, before: [0, 2_000_000] })],
      () => ["POST", tape.pick(["q/pause", "q/resume", "q/resume"]), {}],
      () => ["PUT", "q/concurrency", this.#some(1, { max: [1, 5] })],
      () => ["PUT", "q/limit", this.#some(1, { max: [1, 5], per: ["1ms", "1s"] })],
      () => [
        "PUT",
        `q/schedule?name=${id()}`,
        {
          ...this.#content(),
          ...this.#timing(),
          overlap: [true, false],
          catchUp: this.#mostly([true, false]),
        },
      ],
      () => ["DELETE", tape.once(2) ? "q/limit" : `q/schedule?name=${id()}`],
    ])();
  }
}

/** Only the stored jobs show that these requests are bad, so each of them takes a log entry. */
const stateRejections = ["a job of another group has this id", "the group of the job was deleted"];

export async function checkJobOptions(tape: Tape): Promise<void> {
  const scene = new JobScene();
  const requests = new Requests(tape, scene);
  for (let step = 0; step < 40 && !tape.isAtEnd; step++) {
    const request = requests.next();
    const { writes, rows } = scene.store;
    scene.limitReads(1_000);
    const { status, json } = await scene.ask(...request);
    const shown = JSON.stringify([request, json]);
    const isUnknownJob = status === 404 && /^q\/(?:signal|steps)/.test(request[1]);
    assert.ok(status < 300 || [400, 409, 413].includes(status) || isUnknownJob, shown);
    if (status === 400) {
      assert.equal(scene.store.rows, rows, shown);
      const isOfState = stateRejections.some((text) => shown.includes(text));
      assert.is(scene.store.writes, writes + (isOfState ? 1 : 0), shown);
    }
    requests.tokens.push(
      ...(JSON.stringify(json).match(/(?:~\w+\.)?\d{14}(?:\.\d{14})?-[\w-]+/g) ?? []),
    );
    scene.store.timeMs += tape.pick([0, 1, 1_000, 40_000]);
    scene.store.expire();
  }
}
