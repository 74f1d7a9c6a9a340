/** Requests about jobs, for tests of their routes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { TransactionOperation } from "../../../../server/state/commands/transaction.ts";
import type { Row } from "../../../../server/state/commands/row.ts";
import { migrationKey } from "../../../../server/domains/jobs/state/job-migration.ts";
import { inKeyForm, isOfRecords } from "./state/key-form.ts";
import { TestStore, type TestStoreOptions } from "../../test-store.ts";
import { appOf } from "../../raw-http.ts";
import { TestTime } from "../../../test-time.ts";
import { partPrefix } from "../../../../server/domains/jobs/state/part-addresses.ts";
import { isOfRecaps } from "./state/recap-checks.ts";

export type JobJson = Record<string, unknown>;

/** Adds a test that gets a new scene. */
export function testScene(name: string, run: (scene: JobScene) => Promise<void>): void {
  test(name, () => run(new JobScene()));
}

/** A store of this version with the rows that `write` has stored by the rules of 2.0.0. */
export async function upgraded(write: (scene: JobScene) => Promise<unknown>): Promise<JobScene> {
  const [held, scene] = [new JobScene({ featuresOf: "2.0.0" }), new JobScene()];
  await write(held);
  for (const row of held.store.rows.values()) scene.store.plantRow(row);
  scene.store.timeMs = held.store.timeMs + 1;
  return scene;
}

/** A store whose time goes on only when the test says so. */
export class JobScene {
  readonly store: TestStore;
  /** The headers of every request. */
  headers: JobJson = {};
  readonly #time = new TestTime();
  readonly #app: ReturnType<typeof appOf>;

  constructor(options: Pick<TestStoreOptions, "featuresOf"> = {}) {
    this.store = new TestStore({ ...options, timers: this.#time.clock() });
    this.store.timeMs = 1_000_000;
    this.#app = appOf(this.store);
  }

  get wallMs(): number {
    return this.store.clock.wallMs();
  }

  /** All rows, with the jobs in their key form. */
  get keys(): ReadonlyMap<string, Row> {
    return inKeyForm(this.store.rows);
  }

  /** The keys of all rows, except the records of ended jobs. */
  get liveKeys(): string[] {
    return [...this.store.rows.keys()].filter((key) => !isOfRecaps(key));
  }

  /** Leaves the jobs as they were stored before they had an index. No slice of the migration follows. */
  dropIndex(): void {
    const { store, keys } = this;
    const hidden = () =>
      [...store.rows.keys()].filter((key) => isOfRecords(key) || key.startsWith(partPrefix));
    for (const key of [...hidden(), migrationKey]) store.dropRow(key);
    for (const row of keys.values()) if (!store.rows.has(row.key)) store.plantRow(row);
    assert.equal(hidden(), []);
  }

  /** The next transaction gets other operations, which an earlier release has written for the same request. */
  writeNextAs(then: readonly TransactionOperation[]): void {
    const { store } = this;
    const transact = store.transact.bind(store);
    store.transact = (transaction, options) => {
      store.transact = transact;
      return transact({ ...transaction, then }, options);
    };
  }

  /** Sets the wall clock, and leaves the clock of the log. */
  setWall(date: string): void {
    this.store.wallAheadMs = Date.parse(date) - this.store.timeMs;
  }

  /** Makes the store throw after this number of further listings. No timer can end a request that loops without a pause. */
  limitReads(count: number): void {
    const { store } = this;
    let left = count;
    store.list = (options) => {
      if (--left < 0) throw new Error("a request keeps reading");
      return TestStore.prototype.list.call(store, options);
    };
  }

  /** The JSON of a request that must succeed. */
  async ok(method: string, path: string, body?: object, more: JobJson = {}): Promise<JobJson> {
    const { status, json } = await this.ask(method, path, body, more);
    assert.ok(status < 300, JSON.stringify(json));
    return json;
  }

  async job(queue: string, id: string): Promise<JobJson | null> {
    const { job } = await this.ok("GET", `${queue}/job?id=${encodeURIComponent(id)}`);
    return job as JobJson | null;
  }

  /** Takes and finishes jobs until none is due. */
  async drain(queue: string): Promise<JobJson[]> {
    const jobs: JobJson[] = [];
    for (let job = await this.take(queue); job !== null; job = await this.take(queue)) {
      jobs.push(job);
      await this.ok("DELETE", `${queue}/${String(job["token"])}`);
    }
    return jobs;
  }

  /** A `path` without a leading slash is below `/v1/jobs/`. */
  async ask(method: string, path: string, body?: object, own: JobJson = {}) {
    const more = { ...this.headers, ...own };
    const headers = { "content-type": "application/json", ...more };
    const init =
      body === undefined
        ? { method, headers: more as Record<string, string> }
        : { method, headers, body: JSON.stringify(body) };
    const response = await this.#app.request(
      `http://localhost${path.startsWith("/") ? "" : "/v1/jobs/"}${path}`,
      init,
    );
    return { status: response.status, json: (await response.json()) as JobJson };
  }

  async add(queue: string, value: string, more: object = {}): Promise<string> {
    const { status, json } = await this.ask("POST", queue, { value, ...more });
    assert.is(status, 201, JSON.stringify(json));
    return String(json["token"]);
  }

  async take(queue: string, body: object = {}): Promise<JobJson | null> {
    const { status, json } = await this.ask("POST", `${queue}/take`, body);
    assert.is(status, 200, JSON.stringify(json));
    return json["job"] as JobJson | null;
  }

  async count(queue: string): Promise<unknown[]> {
    const { json } = await this.ask("GET", queue);
    return [json["due"], json["later"]];
  }

  /** Promises and time go on together. */
  async run(ms: number): Promise<void> {
    for (let passed = 0; ; passed += 50) {
      for (let turns = 0; turns < 200; turns++) {
        this.#time.run(0);
        await Promise.resolve();
      }
      if (passed >= ms) return;
      this.store.timeMs += 50;
      this.#time.run(50);
    }
  }
}
