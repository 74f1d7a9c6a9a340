/** Why an attempt fails: errors, timeouts and values that cannot be decoded. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { json, KvError, text, type Job } from "../../../../../client/client.ts";
import { hasState, startWorker, story, taken, until } from "./job-scene.ts";
import { refusal, rejection, relayedClient } from "../../../../lab/relayed-client.ts";

const never = (): Promise<never> => new Promise(() => {});

story("a failed job has the text of whatever its handler has thrown", async (lab) => {
  const { proxy: revoked, revoke } = Proxy.revocable({}, {});
  revoke();
  const circular = { self: {} };
  circular.self = circular;
  const reasons: [unknown, string][] = [
    [new TypeError("no address"), "TypeError: no address"],
    [new Error(""), "Error"],
    ["plain\ntext \ud800", "plain\ntext \ufffd"],
    [undefined, "undefined"],
    [Symbol("odd"), "Symbol(odd)"],
    [{ status: 503 }, '{"status":503}'],
    [circular, "[object Object]"],
    [revoked, "an error without a text"],
    ["", "an error without a text"],
    ["x".repeat(5_000_000), "x".repeat(1_000)],
  ];
  const jobs = lab.kv.jobs("mail");
  for (const id of reasons.keys()) await jobs.add("", { id, retry: [] });
  const worker = startWorker(jobs, (job) => {
    throw reasons[Number(job.id)]?.[0];
  });
  await until(lab, async () => (await jobs.status()).failed === reasons.length);
  await worker.stop();
  for (const [id, [, reason]] of reasons.entries())
    assert.is((await jobs.get(id))?.error?.slice(0, 1_000), reason);
  assert.equal([worker.errors.length, worker.lost], [reasons.length, []]);
});

story(
  "`tried: false` postpones a job without using an attempt, and `fail` skips the others",
  async (lab) => {
    const jobs = lab.kv.jobs("mail");
    await jobs.add("a", { id: "a", retry: [0, 0] });
    const first = await taken(jobs);
    assert.is((await rejection(first.giveBack({ tried: "no" as never }))).field, "tried");
    await first.giveBack({ delay: "3s", tried: false });
    assert.is(await jobs.take(), undefined);
    const second = await taken(jobs);
    await second.giveBack();
    const third = await taken(jobs);
    assert.equal([first.attemptsLeft, second.attemptsLeft, third.attemptsLeft], [2, 2, 1]);
    await third.fail(new RangeError("too old"));
    const { state, attempts, error } = (await jobs.get("a")) ?? {};
    assert.equal(
      [state, attempts, error, third.isOver],
      ["failed", 2, "RangeError: too old", true],
    );
  },
);

story("a handler that hangs loses its job and its place after `timeout`", async (lab) => {
  const jobs = lab.kv.jobs("mail");
  await jobs.add("hangs", { id: "hangs", retry: [0] });
  await jobs.add("next", { id: "next" });
  const begun: Job[] = [];
  const handler = (job: Job) => (begun.push(job), job.id === "hangs" ? never() : undefined);
  const worker = startWorker(jobs, handler, { timeout: "5s", ttl: "1s" });
  await lab.sleep("4s");
  const signal = begun[0]?.signal;
  assert.equal([begun.length, signal?.aborted], [1, false]);
  await until(lab, () => begun.length === 3);
  // The third handler still hangs.
  await worker.stop();
  assert.ok(KvError.is(signal?.reason, "timeout"));
  assert.equal([worker.errors.length, worker.errors[0], worker.lost], [2, signal.reason, []]);
  const { state, attempts, error = "" } = (await jobs.get("hangs")) ?? {};
  assert.equal([state, attempts, await hasState(jobs, "next", "finished")], ["failed", 2, true]);
  assert.match(error, "the handler has not returned within its `timeout` of 5000 ms");
  assert.is(begun[1]?.signal.aborted, false);
});

story(
  "after its timeout, a handler cannot end the job, even if the give-back has failed",
  async (lab) => {
    const { kv } = relayedClient(lab, ({ path }, send) =>
      path.endsWith("/back") ? refusal(403, "forbidden") : send(),
    );
    const jobs = kv.jobs("mail");
    await jobs.add("a", { id: "a" });
    const codes: string[] = [];
    const handler = async (job: Job): Promise<void> => {
      await new Promise((resolve) => job.signal.addEventListener("abort", resolve));
      const commit = () => job.commit(kv.txn().do({ op: "incr", key: "n" }));
      for (const call of [() => job.finish(), commit, () => job.fail("a"), () => job.giveBack()])
        codes.push((await rejection(call())).code);
      await lab.sleep("1s");
      throw new Error("too late");
    };
    const worker = startWorker(jobs, handler, { timeout: "1s" });
    await lab.sleep("5s");
    await worker.stop();
    assert.equal(codes, ["conflict", "conflict", "conflict", "conflict"]);
    assert.equal([await kv.get("n"), await hasState(jobs, "a", "taken")], [undefined, true]);
    assert.is(worker.errors.length, 1);
    assert.match(String(worker.lost), "the job could not be given back: refused with forbidden");
  },
);

story("a handler that hangs after `finish` loses only its place", async (lab) => {
  const jobs = lab.kv.jobs("mail");
  for (const id of "ab") await jobs.add("", { id });
  const worker = startWorker(jobs, (job) => job.finish().then(never), { timeout: "1s" });
  await until(lab, () => worker.errors.length === 2);
  await worker.stop();
  assert.equal([await hasState(jobs, "b", "finished"), worker.lost], [true, []]);
});

const mail = json(z.object({ to: z.string() }));

story("a typed queue retries a job that it cannot decode, and goes on", async (lab) => {
  const jobs = lab.kv.jobs("mail", mail);
  assert.is((await rejection(jobs.add({ to: 7 } as never))).field, "value");
  await lab.kv.jobs("mail").add('{"to":7}', { id: "bad", retry: ["1s"] });
  await jobs.add({ to: "Ada" });
  const seen: unknown[] = [];
  const worker = startWorker(jobs, (job) => seen.push([job.value.to, job.text(), job.contentType]));
  await until(lab, () => hasState(jobs, "bad", "failed"));
  await worker.stop();
  assert.equal(seen, [["Ada", '{"to":"Ada"}', "application/json"]]);
  assert.ok(KvError.is(worker.errors[0], "undecodable"));
  const [failed] = await Array.fromAsync(jobs.list("failed"));
  assert.equal([failed?.id, failed?.attempts], ["bad", 2]);
  assert.match(JSON.stringify(failed), "cannot be decoded: to: ");
  assert.throws(() => failed?.value, /cannot be decoded/);
  await jobs.retryFailed();
  const job = await taken(jobs);
  assert.throws(() => job.value, /cannot be decoded/);
  assert.is(job.text(), '{"to":7}');
});

story("`jobs` rejects an argument that is no codec", async ({ kv }) => {
  assert.throws(() => kv.jobs("a", json as never), /`codec` is neither a schema nor a codec/);
  assert.throws(
    () => kv.jobs("a", text, json as never),
    /`results` is neither a schema nor a codec/,
  );
});

test.run();
