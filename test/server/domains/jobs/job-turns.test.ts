/** Jobs with equal priorities and times are taken in the order of the log. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { idInToken } from "../../../../client/jobs/job-port.ts";
import {
  partsOfToken,
  rowsOfJob,
  tokenOf,
  ordinalMax,
} from "../../../../server/domains/jobs/state/job-rows.ts";
import { JobScene, testScene, type JobJson } from "./job-scene.ts";

const valuesIn = async (scene: JobScene) => (await scene.drain("q")).map((job) => job["value"]);
const addJob = (value: string, more = {}) => ({ op: "addJob", queue: "q", value, ...more });

for (const timing of [{}, { delay: "1s" }, { priority: -3 }, { at: "2030-01-01T00:00Z" }]) {
  test(`jobs with ${JSON.stringify(timing)} keep their order, after the jobs of an older version`, async () => {
    const scene = new JobScene();
    const job = (value: string) => ({ value, ...timing, ...(value !== "plain" && { id: value }) });
    // Without `placing`, the state machine stores the token as it is.
    const transact = scene.store.transact.bind(scene.store);
    scene.store.transact = ({ then, ...rest }, options) => {
      scene.store.transact = transact;
      const unplaced = then.map((each) => ({ ...each, placing: undefined }) as never);
      return transact({ ...rest, then: unplaced }, options);
    };
    await scene.ok("POST", "q", job("stored"));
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

test("the plain jobs of one node need no ordinals", async () => {
  const scene = new JobScene();
  for (let at = 0; at < 20; at++) assert.match(await scene.add("q", "v"), /^\d{14}-[\da-f]{20}$/);
});

test("a job with an ordinal is found, counted and cancelled", async () => {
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

/** The two puts with which a job without options was added before the feature `job-turns`. */
function putsOf(token: string, text: string) {
  const job = { state: { attempt: 0 }, value: new TextEncoder().encode(text), contentType: null };
  return rowsOfJob("q", token, job).map((row) => ({ op: "put", ...row }) as const);
}

test("a repeated batch gets its tokens from a stored result of puts", async () => {
  const scene = new JobScene();
  const tokens = ["00000001000000-x", "00000001000000-x01"] as const;
  const first = { op: "get", key: `q/due/${tokens[0]}` } as const;
  scene.writeNextAs([...putsOf(tokens[0], "a"), ...putsOf(tokens[1], "b"), first]);
  const jobs = [{ value: "a" }, { value: "b" }];
  const send = () => scene.ok("POST", "q/add", { jobs }, { "idempotency-key": "a" });
  await send();
  assert.equal([(await send())["tokens"], await valuesIn(scene)], [tokens, ["a", "b"]]);
});

test("a repeated transaction gets one result for a job that was two puts", async () => {
  const scene = new JobScene();
  const incr = { op: "incr", key: "n", by: 1n, min: null, max: null } as const;
  scene.writeNextAs([...putsOf("00000001000000-x", "a"), incr]);
  const then = [addJob("a"), { op: "incr", key: "n" }];
  const send = () => scene.ok("POST", "/v1/txn", { then }, { "idempotency-key": "a" });
  await send();
  const results = (await send())["results"] as JobJson[];
  assert.equal([results.map(({ value }) => value), await valuesIn(scene)], [[undefined, 1], ["a"]]);
});

testScene("the keys of a program give no job an invalid token", async (scene) => {
  const last = tokenOf({ lane: "", dueMs: scene.store.timeMs, ordinal: ordinalMax, id: "z" });
  for (const key of [last, `${last}?`])
    scene.store.set(`q/due/${key}`, Buffer.from('{"attempt":0}'));
  scene.store.set("q/job/z", Buffer.from("z"));
  assert.is(partsOfToken(await scene.add("q", "a"))?.ordinal, ordinalMax);
  assert.equal(await valuesIn(scene), ["a", "z"]);
});

test.run();
