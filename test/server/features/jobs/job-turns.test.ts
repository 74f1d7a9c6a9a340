/** Jobs with equal priorities and times are taken in the order of the log. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { idInToken } from "../../../../client/jobs/job-port.ts";
import { partsOfToken, tokenOf, turnMax } from "../../../../server/state/commands/job-rows.ts";
import { indexKeyOf } from "../../../../server/state/jobs/job-index.ts";
import { JobScene, withoutTurns } from "./job-scene.ts";

const valuesIn = async (scene: JobScene) => (await scene.drain("q")).map((job) => job["value"]);
const addJob = (value: string, more = {}) => ({ op: "addJob", queue: "q", value, ...more });

for (const timing of [{}, { delay: "1s" }, { priority: -3 }, { at: "2030-01-01T00:00Z" }]) {
  test(`jobs with ${JSON.stringify(timing)} keep their order, after the jobs of an older version`, async () => {
    const scene = new JobScene(withoutTurns);
    const job = (value: string) => ({ value, ...timing, ...(value !== "plain" && { id: value }) });
    await scene.ok("POST", "q", job("stored"));
    scene.store.upgrade();
    const inTransaction = ["create-41", "charge-41", "plain", "ship-41"];
    const inBatch = Array.from({ length: 30 }, (_, at) => (at % 4 ? `order:${at}` : "plain"));
    await scene.ok("POST", "/v1/txn", { then: inTransaction.map((id) => addJob(id, job(id))) });
    await scene.ok("POST", "q/add", { jobs: inBatch.map(job) });
    await scene.ok("POST", "q", job("0"));
    scene.store.timeMs += "delay" in timing ? 1_000 : 0;
    scene.setWall("2030-01-01T00:00Z");
    assert.equal(await valuesIn(scene), ["stored", ...inTransaction, ...inBatch, "0"]);
  });
}

test("the plain jobs of one node need no turns", async () => {
  const scene = new JobScene();
  for (let at = 0; at < 20; at++) assert.match(await scene.add("q", "v"), /^\d{14}-[\da-f]{20}$/);
});

test("a job with a turn is found, counted and cancelled", async () => {
  const scene = new JobScene();
  for (const id of ["c", "b"]) await scene.add("q", id, { id });
  const token = await scene.add("q", "a", { id: "a" });
  assert.equal([token, idInToken(token)], ["00000001000000.00000000000002-a", "a"]);
  assert.is((await scene.job("q", "a"))?.["state"], "due");
  assert.equal(await scene.count("q"), [3, 0]);
  await scene.ok("DELETE", `q/${token}`);
  await scene.ok("DELETE", "q/job?id=b");
  assert.equal(await valuesIn(scene), ["c"]);
});

for (const hadTurns of [false, true]) {
  test(`a request counts once if only its ${hadTurns ? "first" : "second"} try has the feature`, async () => {
    const scene = new JobScene(hadTurns ? [] : withoutTurns);
    const then = [addJob("c"), { op: "incr", key: "n" }, addJob("d", { id: "d" })];
    const send = async () => [
      await scene.ok(
        "POST",
        "q/add",
        { jobs: [{ value: "a" }, { value: "b" }] },
        { "idempotency-key": "a" },
      ),
      await scene.ok("POST", "/v1/txn", { then }, { "idempotency-key": "b" }),
    ];
    const first = await send();
    if (hadTurns) scene.overlook(withoutTurns);
    else scene.store.upgrade();
    assert.equal(await send(), first);
    assert.equal(await valuesIn(scene), ["a", "b", "c", "d"]);
  });
}

test("without the feature, a key with a turn is no job, as for older members", async () => {
  const scene = new JobScene(withoutTurns);
  for (const key of ["q/job/a", "q/due/00000000000001.00000000000001-a"])
    await scene.store.put(key, new Uint8Array());
  assert.not(scene.store.rows.has(indexKeyOf("q", "a")));
  assert.equal((await scene.ok("POST", "q/next", { take: 1 }))["jobs"], []);
});

test("the keys of a program give no job an invalid token", async () => {
  const scene = new JobScene();
  const last = tokenOf({ lane: "", dueMs: scene.store.timeMs, turn: turnMax, id: "z" });
  for (const key of [last, `${last}?`]) await scene.store.put(`q/due/${key}`, new Uint8Array());
  assert.is(partsOfToken(await scene.add("q", "a"))?.turn, turnMax);
  assert.equal(await valuesIn(scene), ["a"]);
});

test.run();
