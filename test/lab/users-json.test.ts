/** The JSON of users keeps its names and digits on its way through jobs and adapters. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { sessionStore } from "../../client/adapters/express-session.ts";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { startWorker, story } from "../server/domains/jobs/lab/job-scene.ts";

/** Some runtimes misread the second name after the first one. */
const values = [{ a: 1, "\\": 7 }, { a: 1, "\n": 3 }, { payment: 9007199254740993n }];

story("values, signals, steps and late results of jobs keep names and digits", async ({ kv }) => {
  const jobs = kv.jobs("q");
  const worker = startWorker(jobs, async (job) => {
    const signal = await job.waitFor("go", { timeout: "1h" });
    const step = await job.step("copy", () => job.json());
    await job.commit(kv.txn());
    return [signal?.value, step];
  });
  for (const value of values) {
    const added = await jobs.add(value, { keepResult: "1h" });
    await jobs.signal(added.id, "go", value);
    assert.equal(await added.result(), [value, value]);
  }
  await worker.stop();
});

story("adapters keep names and digits", async ({ kv }) => {
  type Done = (error: unknown, session?: unknown) => void;
  const cache = keyvStore(kv);
  const sessions = sessionStore({ Store: Object }, kv) as {
    set(id: string, session: object, done: Done): void;
    get(id: string, done: Done): void;
  };
  for (const value of values) {
    await cache.set("a", value);
    assert.equal(await cache.get("a"), value);
    assert.not.ok(await new Promise((done) => sessions.set("a", value, done)));
    assert.equal(await new Promise((done) => sessions.get("a", (_, read) => done(read))), value);
  }
});

test.run();
