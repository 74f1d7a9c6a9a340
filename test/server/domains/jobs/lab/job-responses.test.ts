/** Responses about jobs that are lost or late. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type RawRequest } from "../../../../../client/client.ts";
import { RemoteStore } from "../../../../../cmd/remote/remote-store.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { hasState, startWorker, story, taken, until } from "./job-scene.ts";
import { rejection, relayedClient, type ClientRelay } from "../../../../lab/relayed-client.ts";

const cutOff = (): Promise<never> => Promise.reject(new Error("the connection was reset"));
const takes = ({ path }: RawRequest): boolean => /\/(take|next)$/.test(path);

/** A client that loses the first response with a token to such a request, and reaches no node for `outageMs` afterwards. */
function losing(
  lab: Lab,
  isLost: (request: RawRequest) => boolean,
  outageMs: number,
  options = {},
) {
  let endMs: number | undefined;
  const relay: ClientRelay = async (request, send) => {
    if (lab.now < (endMs ?? 0)) return cutOff();
    const response = await send();
    const hasToken = (await response.clone().text()).includes("token");
    if (endMs !== undefined || !hasToken || !isLost(request)) return response;
    endMs = lab.now + outageMs;
    return cutOff();
  };
  const { kv } = relayedClient(lab, relay, { sharesRequests: true, timeout: "3s", ...options });
  return { kv, jobs: kv.jobs("mail"), hasLost: () => endMs !== undefined };
}

for (const [what, concurrency, isLost] of [
  ["a single job", 1, takes],
  ["a batch", 12, ({ body }: RawRequest) => /"finish":\[\],"take":([2-9]|\d\d)/.test(String(body))],
  ["a finish", 1, ({ body }: RawRequest) => String(body).includes('"finish":["')],
] as const) {
  for (const outageMs of [0, 8_000]) {
    story(
      `a lost response to ${what} costs no attempt in an outage of ${outageMs} ms`,
      async (lab) => {
        await lab.times(12, () => lab.kv.jobs("mail").add("one", { retry: [] }));
        const { jobs, hasLost } = losing(lab, isLost, outageMs);
        const attempts: number[] = [];
        const worker = startWorker(jobs, (job) => lab.sleep(50 + attempts.push(job.attempt)), {
          concurrency,
        });
        await until(lab, () => attempts.length === 12);
        await worker.stop();
        assert.equal([hasLost(), attempts], [true, Array(12).fill(1)]);
      },
    );
  }
}

story("`take` gets the job of a lost response", async (lab) => {
  await lab.kv.jobs("mail").add("one", { retry: [] });
  assert.is((await losing(lab, takes, 0).jobs.take())?.attempt, 1);
});

story("the commands, which ask each node once, get the job of a lost response", async (lab) => {
  await lab.times(2, () => lab.kv.jobs("mail").add("one", { retry: [] }));
  const client = () => losing(lab, takes, 1_000, { eachNodeOnce: true });
  assert.is((await client().jobs.take())?.attempt, 1);
  const taking = { leaseMs: 30_000, waitMs: 0, gone: new AbortController().signal };
  const answer = await new RemoteStore([], { client: client().kv }).takeJob("mail", taking);
  assert.is(answer.ok && answer.job?.attempt, 1);
});

story("a `take` that has failed gives its job back after the outage", async (lab) => {
  await lab.kv.jobs("mail").add("one", { retry: [] });
  assert.is((await rejection(losing(lab, takes, 8_000).jobs.take())).outcome, "unknown");
  assert.is((await taken(lab.kv.jobs("mail"))).attempt, 1);
});

for (const how of ["lost", "late"]) {
  story(`a job runs although its only lease has ended while a response was ${how}`, async (lab) => {
    const mail = lab.kv.jobs("mail");
    await mail.add("one", { id: "order:1", retry: [] });
    let delayMs = 3_000;
    const late: ClientRelay = async (request, send) => {
      const response = await send();
      if (takes(request) && delayMs > 0) await lab.sleep(delayMs);
      return response;
    };
    const jobs =
      how === "lost" ? losing(lab, takes, delayMs).jobs : relayedClient(lab, late).kv.jobs("mail");
    const worker = startWorker(jobs, () => {}, { ttl: "1s" });
    await lab.sleep("2s");
    delayMs = 0;
    assert.is(await mail.take(), undefined);
    await until(lab, () => hasState(mail, "order:1", "finished"));
    await worker.stop();
  });
}

story(
  "a job runs although another job has got its place while a response was lost",
  async (lab) => {
    const mail = lab.kv.jobs("mail");
    await mail.concurrency(1);
    for (const id of ["one", "two"]) await mail.add(id, { id, retry: [] });
    const worker = startWorker(losing(lab, takes, 3_000).jobs, () => {}, { ttl: "1s" });
    await lab.sleep("2s");
    await (await taken(mail)).finish();
    await until(lab, () => hasState(mail, "one", "finished"));
    await worker.stop();
  },
);

story("a job keeps its lease if the response to a renewal is lost", async (lab) => {
  await lab.kv.jobs("mail").add("one", { retry: [] });
  const { jobs, hasLost } = losing(lab, ({ path }) => path.endsWith("/renew"), 5_000);
  const job = await taken(jobs, "15s");
  await lab.sleep("20s");
  assert.equal([hasLost(), job.signal.aborted], [true, false]);
  await job.finish();
});

story("`take` finds a job behind many jobs that have no attempt left", async (lab) => {
  const mail = lab.kv.jobs("mail");
  await lab.times(20, () => mail.add("dead", { retry: [] }));
  const headers = { "Content-Type": "application/json" };
  await lab.kv.request({
    method: "POST",
    path: "/v1/jobs/mail/next",
    headers,
    body: '{"take":20,"ttl":"1s"}',
  });
  await lab.sleep("2s");
  await mail.add("one");
  assert.is((await mail.take())?.text(), "one");
});

story("an idle worker has one wait and writes nothing, also after a backlog", async (lab) => {
  let [open, writes] = [0, 0];
  const { kv } = relayedClient(lab, ({ method, path }, send) => {
    open++;
    if (method !== "GET" && !path.endsWith("/offer")) writes++;
    return send().finally(() => open--);
  });
  await lab.times(20, () => lab.kv.jobs("mail").add("one"));
  const worker = startWorker(kv.jobs("mail"), () => {}, { concurrency: 5 });
  await lab.sleep("3s");
  writes = 0;
  const { revision } = await lab.kv.put("mark", "");
  await lab.sleep("12s");
  assert.is(await kv.jobs("mail").take(), undefined);
  assert.equal({ open, writes }, { open: 1, writes: 0 });
  assert.is((await lab.kv.put("mark", "")).revision, revision + 1);
  await worker.stop();
});

test.run();
