/** Customers that share a cluster or a queue neither see nor change each other's jobs (`docs/use/customers.md`). */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../../../lab/simulate.ts";
import { LineExecutor } from "../../../../repl/line-executor.ts";
import { jobDeclarations } from "../../../../server/domains/jobs/routes/operations.ts";
import { Quota } from "../../../../server/replica/loop/space/quota.ts";
import { rejection } from "../../../lab/relayed-client.ts";
import { PromptStore } from "../../../repl/prompt-store.ts";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";
import { hasState, startWorker, story, taken, until } from "./lab/job-scene.ts";

async function fail(scene: JobScene, queue = "q"): Promise<void> {
  const job = await scene.take(queue);
  await scene.ok("POST", `${queue}/${String(job?.["token"])}/back`, { retry: false });
}

type Request = readonly [method: string, path: string, body?: object];

const inTransaction = (operation: object): Request => ["POST", "/v1/txn", { then: [operation] }];

/** One request for each route of a queue, by the id of its operation. */
const requestsOn = (id: string, token: string): Record<string, Request> => ({
  addJob: ["POST", "q", { value: "v", id, group: "other" }],
  addJobs: ["POST", "q/add", { jobs: [{ value: "v", id }] }],
  awaitJob: ["GET", "q/due"],
  takeJob: ["POST", "q/take", {}],
  offerJob: ["POST", "q/offer", {}],
  exchangeJobs: ["POST", "q/next", { take: 1, finish: [token] }],
  finishJob: ["DELETE", `q/${token}`],
  renewJob: ["POST", `q/${token}/renew`],
  giveJobBack: ["POST", `q/${token}/back`],
  giveJobsBack: ["POST", "q/back", { tokens: [token] }],
  suspendJob: ["POST", `q/${token}/suspend`, { wakeAt: 1 }],
  jobs: ["GET", "q"],
  getJob: ["GET", `q/job?id=${id}`],
  getJobSteps: ["GET", `q/steps?id=${id}`],
  getLostTokens: ["GET", `q/lost?tokens=${token}`],
  signalJob: ["POST", "q/signal", { id, name: "go" }],
  listJobs: ["GET", "q/list?state=failed"],
  queueStatus: ["GET", "q/status"],
  cancelJob: ["DELETE", `q/job?id=${id}&running=true&finished=true`],
  retryJobs: ["POST", "q/retry", { id }],
  deleteQueue: ["POST", "q/delete"],
  listJobRecords: ["GET", `q/records?id=${id}`],
  setJobRecords: ["PUT", "q/records", { all: true }],
  rerunJob: ["POST", "q/rerun", { id }],
  getJobGroup: ["GET", "q/group?group=g"],
  listJobGroups: ["GET", "q/groups"],
  deleteJobGroup: ["DELETE", "q/group?group=g&after=0.0.0."],
  pauseQueue: ["POST", "q/pause?group=g"],
  resumeQueue: ["POST", "q/resume"],
  limitQueue: ["PUT", "q/limit", { max: 1, per: "1s" }],
  unlimitQueue: ["DELETE", "q/limit"],
  limitConcurrency: ["PUT", "q/concurrency", { max: 5 }],
  unlimitConcurrency: ["DELETE", "q/concurrency"],
  putSchedule: ["PUT", "q/schedule?name=s", { every: "2h", value: "v", catchUp: true }],
  listSchedules: ["GET", "q/schedules"],
  deleteSchedule: ["DELETE", "q/schedule?name=s"],
  cancelInTransaction: inTransaction({ op: "cancelJob", queue: "q", id }),
  signalInTransaction: inTransaction({ op: "signalJob", queue: "q", id, name: "go" }),
  listQueues: ["GET", "/v1/queues?prefix=q"],
  deleteQueues: ["DELETE", "/v1/queues?prefix=q/"],
  findJobRecords: ["GET", "/v1/job-records?prefix=q"],
});

test("no refusal tells whether a job exists", async () => {
  const [full, empty] = [new JobScene(), new JobScene()];
  await full.add("q", "v", { id: "finished", group: "g" });
  await full.drain("q");
  await full.add("q", "v", { id: "failed" });
  await fail(full);
  await full.add("q", "v", { id: "debounced", idUntil: "taken", group: "g" });
  const token = await full.add("q", "v", { id: "delayed", delay: "3d" });
  await full.ok("PUT", "q/schedule?name=s", { every: "1h", value: "v" });
  const ofQueues = jobDeclarations.flatMap((each) => ("unfitForShards" in each ? each.id : []));
  const untested = ofQueues.filter((id) => !(id in requestsOn("", "")));
  assert.equal([ofQueues.length > 30, untested], [true, []]);

  const all = ["finished", "failed", "debounced", "delayed"];
  for (const [rights, ids] of [
    [{ write: ["other/"] }, all],
    [{ read: ["q/job/"] }, ["delayed"]],
    [{ read: ["q/job/", "q/due/"] }, ["failed"]],
  ] as const) {
    const askers = [full, empty].map(async (scene) => {
      const made = await scene.store.tokens.create({ name: "narrow", rights });
      assert.ok(made.ok);
      return async ([method, path, body]: Request) => {
        const headers = { authorization: `Bearer ${made.text}` };
        const { status, json } = await scene.ask(method, path, body, headers);
        return `${status} ${String(json["detail"])}`;
      };
    });
    for (const id of ids)
      for (const [name, request] of Object.entries(requestsOn(id, token))) {
        // This token may read the other jobs.
        if (ids.length === 1 && id === "failed" && !JSON.stringify(request).includes(id)) continue;
        const [one, other] = await Promise.all(askers.map(async (ask) => (await ask)(request)));
        if (ids === all) assert.match(String(one), /^403/, name);
        assert.is(one, other, `${name} of ${id}`);
      }
  }
});

test("a token reads a part only with the right on its address", async () => {
  const scene = new JobScene();
  await scene.add("q", "v", { id: "a", keepResult: "1h" });
  const token = String((await scene.take("q"))?.["token"]);
  await scene.ok("POST", "/v1/txn", {
    then: [{ op: "finishJob", queue: "q", token, result: "{}" }],
  });
  const paths = ["/q/job/a.result", "?prefix=q/job/a.", "?prefix=q/&jobs=true"];
  const ofHidden = ["/%00part/q/job/a.result", "?prefix=%00part/"];
  for (const [nth, prefix] of ["q2/", "q/"].entries()) {
    const made = await scene.store.tokens.create({ name: `t${nth}`, rights: { read: [prefix] } });
    const headers = { authorization: `Bearer ${made.ok ? made.text : ""}` };
    const statusOf = async (path: string) =>
      (await scene.ask("GET", `/v1/kv${path}`, undefined, headers)).status;
    for (const path of paths) assert.is(await statusOf(path), prefix === "q/" ? 200 : 403, path);
    for (const path of ofHidden) assert.is(await statusOf(path), 400, path);
  }
});

story("a prefix leaves the failed jobs of a queue outside it", async ({ kv }) => {
  for (const name of ["t/acme", "t/acme/failed", "t/acme/mail"]) {
    if (!name.endsWith("failed")) await kv.jobs(name).add("first");
    await (await taken(kv.jobs(name))).fail("x");
    await kv.jobs(name).add("second");
  }
  await kv.put("t/acme/order", "v");
  const prefix = "t/acme/";
  assert.equal(await kv.queues({ prefix }).list().toArray(), ["t/acme/mail", "t/acme/mail/failed"]);
  await kv.queues({ prefix }).delete();
  await kv.streams({ prefix }).delete();
  await kv.deleteRange({ prefix, queues: "keep" });
  assert.equal([await kv.count({ prefix }), (await kv.jobs("t/acme").status()).failed], [0, 1]);
  assert.equal(await kv.queues({ prefix: "t/acme/m" }).list().toArray(), []);
  assert.is((await kv.jobs("t/acme/failed").status()).failed, 1);
});

const holders: Record<string, (scene: JobScene) => Promise<unknown>> = {
  waits: async () => {},
  "has failed": fail,
  "has finished": (scene) => scene.drain("q"),
};

test("an id that a job of another group holds is rejected", async () => {
  const debounced = { idUntil: "taken" };
  for (const [holder, first, second] of [
    ...Object.keys(holders).map((each) => [each, {}, {}] as const),
    ["waits", debounced, debounced],
    ["waits", debounced, {}],
    ["waits", {}, debounced],
    ["waits", { idUntil: "ended" }, { idUntil: "ended" }],
  ] as const) {
    const scene = new JobScene();
    await scene.add("q", "acme", { id: "j", group: "acme", ...first });
    await holders[holder]?.(scene);
    const add = (value: string, group?: string) =>
      scene.ask("POST", "q", { value, id: "j", group, ...second });
    const before = await scene.job("q", "j");
    const { json } = await add("zen", "zen");
    assert.equal([json["code"], json["field"]], ["bad_request", "id"]);
    assert.equal(await scene.job("q", "j"), before);
    // A deployment may add or remove `group`.
    for (const group of ["acme", undefined])
      assert.is((await add("v", group)).json["added"], false);
  }
  const held = new JobScene({ featuresOf: "2.0.0" });
  for (const group of ["acme", "zen"]) await held.add("q", "v", { id: "j", group });
});

story("a deleted group leaves no record or result of its descendants", async (lab) => {
  const queues = ["parents", "children", "grandchildren"].map((name) => lab.kv.jobs(name));
  const unrecorded = lab.kv.jobs("unrecorded");
  await unrecorded.records({ bytes: 0 });
  const roots = [lab.kv.jobs("parents"), unrecorded];
  for (const [at, queue] of [...queues.entries(), [0, unrecorded] as const])
    startWorker(queue, async (job) => {
      const [next, text] = [queues[at + 1], job.text()];
      const ends = text.replace("sleeps", "ends");
      if (next) await job.children("all", next, [text, ends], { keep: "1h" });
      else if (text !== ends) await job.sleep("long", "1d");
      return text;
    });
  for (const group of ["acme", "zen"]) {
    await roots[0]?.add(`${group} ends`, { group });
    for (const queue of roots) await queue.add(`${group} sleeps`, { group });
  }
  await lab.sleep("3s");
  const left = async (group: string) => {
    const { bytes } = await lab.kv.request({ method: "GET", path: "/v1/kv?prefix=&jobs=true" });
    const { rows } = JSON.parse(new TextDecoder().decode(bytes)) as { rows: object[] };
    const records = queues.flatMap((queue) => [queue.list("finished"), queue.list("cancelled")]);
    const values = (await Promise.all(records.map((each) => each.toArray())))
      .flat()
      .map(({ value }) => new TextDecoder().decode(value));
    return [rows.map((row) => JSON.stringify(row)), values].map(
      (texts) => texts.filter((text) => text.includes(group)).length,
    );
  };
  const others = await left("zen");
  assert.is(others[1], 15);
  for (const queue of roots) await queue.group("acme").delete();
  assert.equal([await left("acme"), await left("zen")], [[0, 0], others]);
});

test("a group is deleted above the quota, and is listed by its hash", () =>
  simulate({ nodes: 1, seeds: 1, keyspace: { shards: 2 } }, async ({ kv }) => {
    const jobs = kv.jobs("{q}");
    for (const id of ["finished", "waiting"]) await jobs.add("v", { id, group: "acme" });
    await (await taken(jobs)).finish();
    const bytes = Object.getOwnPropertyDescriptor(Quota.prototype, "bytes") ?? {};
    Object.defineProperty(Quota.prototype, "bytes", { get: () => -1e9 });
    try {
      assert.is((await rejection(jobs.add("v"))).code, "no_space");
      await jobs.group("acme").delete();
    } finally {
      Object.defineProperty(Quota.prototype, "bytes", bytes);
    }
    assert.equal([await jobs.get("finished"), await jobs.get("waiting")], [undefined, undefined]);
    const { hash } = await jobs.group("acme").status();
    assert.equal(await jobs.groups().toArray(), [{ group: null, hash, paused: true, limit: null }]);
  }));

story("a parent fails at once if its children go to a deleted group", async (lab) => {
  const [parents, children] = [lab.kv.jobs("parents"), lab.kv.jobs("children")];
  await children.group("acme").delete();
  await parents.add("v", { id: "j", retry: ["1h"] });
  startWorker(parents, (job) => job.children("all", children, ["v"], { group: "acme" }));
  await until(lab, () => hasState(parents, "j", "failed"));
});

story("an unset group is neither a default, nor removes one", async ({ kv }) => {
  const [jobs, own] = [kv.jobs("q"), kv.jobs("q").with({ group: "acme" })];
  for (const queue of [jobs, own])
    for (const group of [undefined, null])
      assert.throws(() => queue.with({ group } as never), /`group`/);
  assert.is((await rejection(own.add("v", { group: null } as never))).field, "group");
});

story("a queue with a default group reaches no job of another group", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const own = jobs.with({ group: "acme", keep: "1h" });
  await jobs.add("v", { id: "theirs", group: "zenith" });
  const calls = [
    () => own.get("theirs"),
    () => own.result("theirs"),
    () => own.progress("theirs"),
    () => own.signal("theirs", "go"),
    () => own.cancel("theirs"),
    () => lab.kv.transact((tx) => tx.cancel(own, "theirs")),
    () => lab.kv.transact((tx) => tx.signal(own, "theirs", "go")),
    () => own.list("due").toArray(),
    () => own.count(),
    () => own.take(),
    () => own.work(() => {}),
    () => own.pause(),
    () => own.delete(),
  ];
  for (const call of calls)
    assert.is((await rejection((async () => call())())).field, "group", String(call));
  assert.is((await jobs.get("theirs"))?.state, "due");

  await (await own.add("v", { delay: "1h" })).cancel();
  const added = await own.add("v");
  assert.is((await own.group("acme").list("due").toArray()).length, 1);
  startWorker(jobs, () => "done");
  assert.is(await added.result(), "done");
});

testScene("a job that a worker of the failed jobs has finished runs again", async (scene) => {
  await scene.add("q", "v", { id: "j", group: "g", retry: ["1h"] });
  await fail(scene);
  await scene.add("q%2Ffailed", "v", { id: "never-in-q" });
  await scene.drain("q%2Ffailed");
  assert.is((await scene.ask("POST", "q/rerun", { id: "never-in-q" })).status, 404);
  await scene.ok("POST", "q/rerun", { id: "j" });
  const { value, group, attemptsLeft, error } = (await scene.take("q")) as JobJson;
  assert.equal([value, group, attemptsLeft, error], ["v", "g", 1, undefined]);
});

test("a command says why it rejects an empty prefix", async () => {
  const prompt = new LineExecutor(new PromptStore(), () => 0);
  for (const kind of ["job", "stream"]) {
    const { text } = await prompt.execute(`${kind} delrange ""`, { columns: null });
    assert.match(text ?? "", /PREFIX` is empty/);
  }
});

test.run();
