/** `tx.signal`, `tx.cancel` and the defaults of a queue. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { json, text, type Tx } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { orphanSlices } from "../../../../../server/domains/jobs/operations-by-id.ts";
import { Quota } from "../../../../../server/replica/loop/space/quota.ts";
import { rejection } from "../../../../lab/relayed-client.ts";
import { JobScene, testScene } from "../job-scene.ts";
import { startWorker, story, taken, until } from "./job-scene.ts";

const waits = (lab: Lab, queue: string, id: string) =>
  until(lab, async () => (await lab.kv.jobs(queue).get(id))?.waitsFor);

async function sizeOf(lab: Lab, queue: string): Promise<number> {
  const { due, later } = await lab.kv.jobs(queue).count();
  return due + later;
}

/** Commits `act` together with a put of the key `data`. */
const withData = ({ kv }: Lab, value: string, act: (tx: Tx) => void) =>
  kv.transact((tx) => {
    tx.put(kv.typed(text), "data", value);
    act(tx);
  });

const dataOf = async ({ kv }: Lab) => (await kv.get("data"))?.text();

story("a signal commits with data, or neither does", async (lab) => {
  const jobs = lab.kv.jobs("q").with({ keep: "1h" });
  const signal = (id: string, value: unknown) =>
    withData(lab, `${id} ${String(value)}`, (tx) => tx.signal(jobs, id, "go", value));
  const worker = startWorker(jobs, async (job) => {
    const got = await job.waitFor("go", { timeout: job.text(), schema: v.bigint() });
    await job.sleep("rest", "1m");
    return String(got?.value);
  });
  const missing = await rejection(signal("j", 1));
  assert.equal([missing.code, missing.outcome], ["not_found", "not_applied"]);
  await jobs.add("1s", { id: "late" });
  await jobs.add("1h", { id: "j" });
  await lab.sleep("2s");
  assert.match((await rejection(signal("late", 1))).message, "has timed out");
  assert.is((await rejection(signal("j", "x".repeat(300_000)))).code, "too_large");
  assert.is(await dataOf(lab), undefined);
  for (const value of ["unfit", 2n ** 60n + 1n, 2n ** 61n]) await signal("j", value);
  await lab.skip("2m");
  assert.equal([await jobs.result("j"), worker.errors.length], [String(2n ** 60n + 1n), 1]);
  assert.is(await dataOf(lab), `j ${2n ** 61n}`);
});

story("a signal finds a job of its transaction, a failed job, and a reused id", async (lab) => {
  const jobs = lab.kv.jobs("q");
  const signal = async (id: string) => (await jobs.signalling(id, "go").commit()).results[0].first;
  await lab.kv.transact((tx) => {
    tx.add(jobs, "", { id: "a b", idUntil: "taken" });
    tx.signal(jobs, "a b", "go");
  });
  assert.is(await signal("a b"), false);
  const first = await taken(jobs);
  await jobs.add("", { id: "a b", idUntil: "taken" });
  assert.match((await rejection(signal("a b"))).message, "uniqueId");
  assert.ok(await signal((await jobs.get("a b"))?.uniqueId ?? ""));
  await jobs.cancelling("a b").commit();
  assert.equal([await sizeOf(lab, "q"), (await rejection(first.finish())).code], [0, "conflict"]);
  await jobs.add("", { id: "f" });
  await (await taken(jobs)).fail("no");
  assert.ok(await signal("f"));
  const both = jobs.cancelling("f").and(jobs.signalling("f", "go"));
  assert.is((await rejection(both.commit())).code, "not_found");
  const cancel = async () => (await jobs.cancelling("f").commit()).results[0].cancelled;
  assert.equal([await cancel(), await cancel(), await jobs.get("f")], [true, false, undefined]);
});

story("a step and `job.commit` signal and cancel", async (lab) => {
  const [jobs, others] = [lab.kv.jobs("q"), lab.kv.jobs("others")];
  for (const id of ["a", "b", "c"]) await others.add("", { id });
  const added = await jobs.add("", { keep: "1h", retry: [] });
  const { errors } = startWorker(jobs, async (job) => {
    await job.step("first", (tx) => {
      tx.cancel(others, "a");
      tx.signal(others, "c", "one");
      tx.signal(jobs, job.id, "own", 7);
    });
    const own = await job.waitFor("own", { timeout: "1h" });
    await job.commit((tx) => {
      tx.cancel(others, "b");
      tx.signal(others, "c", "two");
    });
    return own?.value;
  });
  assert.equal([await added.result(), errors, await sizeOf(lab, "others")], [7, [], 1]);
  assert.equal([await others.signal("c", "one"), await others.signal("c", "two")], [false, false]);
});

/** The job `j` of `q` has 70 children, and the first child has two of its own. */
async function addTree(lab: Lab): Promise<void> {
  const [parents, parts, leaves] = [lab.kv.jobs("q"), lab.kv.jobs("parts"), lab.kv.jobs("leaves")];
  const values = Array.from({ length: 70 }, (_, at) => String(at));
  const workers = [
    startWorker(parents, (job) => job.children("all", parts, values)),
    startWorker(parts, (job) =>
      job.text() === "0" ? job.children("all", leaves, ["a", "b"]) : job.sleep("long", "1d"),
    ),
  ];
  await parents.add("old", { id: "j" });
  await waits(lab, "q", "j");
  await until(lab, async () => (await sizeOf(lab, "leaves")) === 2);
  for (const worker of workers) await worker.stop();
}

const isTreeGone = async (lab: Lab) =>
  (await sizeOf(lab, "parts")) + (await sizeOf(lab, "leaves")) === 0;

story(
  "the nodes cancel the descendants after a crash, and the id is free at once",
  async (lab) => {
    const jobs = lab.kv.jobs("q");
    await addTree(lab);
    await jobs.signal("j", "unread");
    await lab.kv.transact((tx) => {
      tx.cancel(jobs, "j");
      tx.add(jobs, "new", { id: "j" });
    });
    for (const node of lab.nodes) node.kill();
    for (const node of lab.nodes) node.start();
    await until(lab, () => isTreeGone(lab));
    assert.equal([await jobs.signal("j", "unread"), (await taken(jobs)).text()], [true, "new"]);
  },
  3,
);

story("no export has descendants that the nodes are about to cancel", async (lab) => {
  await addTree(lab);
  await lab.kv.request({ method: "POST", path: "/v1/job-history" });
  const { revision } = await lab.kv.jobs("q").cancelling("j").commit();
  await until(lab, () => isTreeGone(lab));
  const listAt = (at: number) =>
    lab.kv.request({ method: "GET", path: `/v1/kv?jobs=true&prefix=leaves/&revision=${at}` });
  for (const at of [revision - 1, (await lab.kv.put("later", "")).revision]) await listAt(at);
  assert.match((await rejection(listAt(revision))).message, "still cancelling");
});

story("a page of an export without a revision waits for the slices", async (lab) => {
  await addTree(lab);
  const { isDue } = orphanSlices;
  const list = async (query: string) => {
    const { bytes } = await lab.kv.request({ method: "GET", path: `/v1/kv?jobs=true&${query}` });
    return new TextDecoder().decode(bytes).includes("leaves/job/");
  };
  Object.assign(orphanSlices, { isDue: () => false });
  let page: Promise<boolean>;
  try {
    await lab.kv.jobs("q").cancelling("j").commit();
    assert.equal([await list("prefix=leaves/&keys=true"), await list("prefix=x/")], [true, false]);
    page = list("prefix=leaves/");
    await lab.sleep("500ms");
  } finally {
    Object.assign(orphanSlices, { isDue });
  }
  await lab.kv.put("later", "");
  assert.is(await page, false);
});

story("a cancellation that does not commit, or spares the children, leaves them", async (lab) => {
  const jobs = lab.kv.jobs("q");
  await addTree(lab);
  await rejection(jobs.cancelling("j").and(jobs.signalling("none", "go")).commit());
  assert.ok(await jobs.get("j"));
  await lab.kv.transact((tx) => tx.cancel(jobs, "j", { children: false }));
  await lab.sleep("2s");
  assert.equal([await jobs.get("j"), await sizeOf(lab, "parts")], [undefined, 70]);
});

story(
  "above the quota, a signal and a cancellation go on, but a signal carries no data",
  async (lab) => {
    const jobs = lab.kv.jobs("q");
    await addTree(lab);
    const bytes = Object.getOwnPropertyDescriptor(Quota.prototype, "bytes") ?? {};
    Object.defineProperty(Quota.prototype, "bytes", { get: () => -1 });
    try {
      const adding = withData(lab, "v", (tx) => tx.signal(jobs, "j", "go"));
      assert.is((await rejection(adding)).code, "no_space");
      await jobs.signalling("j", "go").commit();
      await jobs.cancelling("j").commit();
      await until(lab, () => isTreeGone(lab));
    } finally {
      Object.defineProperty(Quota.prototype, "bytes", bytes);
    }
  },
);

testScene(
  "the operations reject bad fields, and store a value as a single signal does",
  async (scene) => {
    await scene.add("q", "v", { id: "j" });
    const signal = { op: "signalJob", queue: "q", id: "j", name: "go" };
    const send = (...then: object[]) => scene.ask("POST", "/v1/txn", { then });
    for (const value of ["yes", "", "1e999", '1,"x":2', "\uFEFF1", "[".repeat(2_000), { a: 1 }])
      assert.is(
        (await send({ ...signal, value })).json["field"],
        "then[0].value",
        JSON.stringify(value),
      );
    for (const [name, value] of Object.entries({ queue: "", id: "", children: 1, running: true })) {
      const { json: problem } = await send({ op: "cancelJob", queue: "q", id: "j", [name]: value });
      assert.is(problem["field"], `then[0].${name}`);
    }
    const large = { ...signal, value: JSON.stringify("x".repeat(250_000)) };
    assert.is((await send(large, large, large, large, large)).status, 413);
    const { json: done } = await send({ ...signal, value: '{ "a": 1.0 }' }, signal);
    assert.equal(done["results"], [
      { first: true, kept: false },
      { first: false, kept: true },
    ]);
    const { records } = await scene.ok("GET", "q/steps?id=j");
    assert.is((records as { value: string }[])[0]?.value, '{"a":1.0}');
  },
);

test("during a hold, the operations are not implemented", async () => {
  const scene = new JobScene({ featuresOf: "2.0.0" });
  await scene.add("q", "v", { id: "j" });
  for (const more of [{ op: "cancelJob" }, { op: "signalJob", name: "go" }]) {
    const then = [{ queue: "q", id: "j", ...more }];
    assert.is((await scene.ask("POST", "/v1/txn", { then })).json["code"], "not_implemented");
  }
});

story("an option replaces its default, and a default applies only where it can", async (lab) => {
  const plain = lab.kv.jobs("q", json<number>());
  const defaults = { delay: "1h", keep: "1h", idUntil: "ended", groupMax: 1, priority: 3 } as const;
  const jobs = plain.with(defaults).with({ retry: [], keysIfFailed: ["q/lost"] });
  await plain.add(0, { id: "plain" });
  const { id } = await jobs.add(1);
  await jobs.add(2, { id: "own", at: new Date(0), keepResult: "1m", keepId: "1m", priority: 5 });
  const shown = async (each: string) => {
    const { state, priority } = (await plain.get(each)) ?? {};
    return `${state} ${priority}`;
  };
  const all = () => Promise.all(["plain", id, "own"].map(shown));
  assert.equal(await all(), ["due 0", "delayed 3", "due 5"]);
  await jobs.schedule("s", { every: "1d" }, 3);
  assert.is((await jobs.schedules().toArray())[0]?.priority, 3);
  await lab.kv.jobs("parents").add("");
  startWorker(lab.kv.jobs("parents"), (job) => job.children("all", jobs, [4]));
  await until(lab, async () => (await plain.status()).delayed === 2);
  const grouped = plain.with({ group: "a" }).schedule("s", { every: "1d" }, 3);
  assert.is((await rejection(grouped)).field, "group");
  for (const wrong of [{ id: "a" }, { keep: "soon" }, { rety: [] }])
    assert.throws(() => plain.with(wrong), new RegExp(Object.keys(wrong).join()));
});

test.run();
