/** Calls about jobs that share a request, and workers with a batch in hand. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError, type Client, type Job } from "../../../../../client/client.ts";
import { simulate, type Lab, type Story } from "../../../../../lab/simulate.ts";
import { refusal, relayedClient, type ClientRelay } from "../../../../lab/relayed-client.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const story = (name: string, run: Story): void =>
  test(name, () => simulate({ nodes: 1, seeds: 1 }, run));

const numbers = (length: number): string[] => Array.from({ length }, (_, at) => String(at));
const firstTries = (values: readonly string[]): string[] => values.map((value) => `${value} 1`);
const nameOf = (job: Job): string => `${job.text()} ${job.attempt}`;

/** A client whose calls share requests. `requests` gets the method and the last word of each path. */
function sharing(lab: Lab, relay: ClientRelay = (_request, send) => send()) {
  const requests: string[] = [];
  const noting: ClientRelay = (request, send) => {
    requests.push(`${request.method} ${/\/(\w+)(?:\?.*)?$/.exec(request.path)?.[1] ?? "TOKEN"}`);
    return relay(request, send);
  };
  return { ...relayedClient(lab, noting, { sharesRequests: true }), requests };
}

/** Each job has a single try, so that a try that is used up in vain shows. */
const addAll = (kv: Client, values: readonly string[]) =>
  Promise.all(values.map((value) => kv.jobs("mail").add(value, { retry: [] })));

/** Works until `count` jobs are done, and returns them in the order of their start. */
async function worked(kv: Client, count: number, concurrency: number): Promise<string[]> {
  const seen: string[] = [];
  const stop = new AbortController();
  const handler = (job: Job): void => void (seen.push(nameOf(job)) === count && stop.abort());
  const onError = (error: unknown): never => assert.unreachable(String(error)) as never;
  await kv
    .jobs("mail")
    .work(handler, { concurrency, onError, onLost: onError, signal: stop.signal });
  return seen;
}

const assertEmpty = async ({ kv }: Lab): Promise<void> =>
  assert.is(await leftOfQueue(kv, "mail"), 0);

story(
  "behind a proxy that admits only batches with one revision, writes that need their own go alone",
  async (lab) => {
    const proxy: ClientRelay = ({ path }, send) =>
      path.includes("revisions=") ? refusal(404, "not_found") : send();
    const { kv, requests } = sharing(lab, proxy);
    for (const cycle of numbers(2)) {
      const tickets = numbers(4).map((at) => kv.put(`${cycle}/${at}`, "", { ifNoneMatch: "*" }));
      const all = await Promise.all(tickets);
      assert.is(new Set(all.map(({ revision }) => revision)).size, 4);
    }
    assert.equal(
      requests.filter((request) => request.includes("calls")),
      ["POST calls"],
    );
  },
);

story("calls of `add` share a revision, and keep their order", async (lab) => {
  const { kv, requests } = sharing(lab);
  const added = await addAll(kv, numbers(5));
  await added[2]?.cancel();
  await kv.jobs("mail").add("alone");
  assert.equal(requests, ["POST add", "DELETE TOKEN", "POST mail"]);
  assert.is(new Set(added.map(({ revision }) => revision)).size, 1);
  assert.equal(await worked(kv, 5, 1), firstTries(["0", "1", "3", "4", "alone"]));
});

story("a job that is rejected does not fail the others of its batch", async (lab) => {
  const jobs = sharing(lab).kv.jobs("mail");
  const ends = await Promise.allSettled([
    jobs.add("one"),
    jobs.add("wrong", { keysIfFailed: ["bill/7"] }),
    jobs.add("later", { delay: "1h" }),
  ]);
  const fields = ends.map((end) => (end.status === "rejected" ? end.reason.field : "added"));
  assert.equal(fields, ["added", "keysIfFailed", "added"]);
  assert.equal(await jobs.count(), { due: 1, later: 1 });
});

story("a worker finishes and takes hundreds of jobs with few requests", async (lab) => {
  const { kv, requests } = sharing(lab);
  await addAll(kv, numbers(1_280));
  assert.equal((await worked(kv, 1_280, 640)).sort(), firstTries(numbers(1_280)).sort());
  assert.ok(requests.length < 120, `${requests.length} requests`);
  await assertEmpty(lab);
});

story("a few calls that do not fit into a request join the next one", async (lab) => {
  const { kv, requests } = sharing(lab);
  await lab.times(64, async () => {
    for (const value of numbers(10)) await kv.jobs("mail").add(value);
  });
  assert.ok(requests.length <= 16, `${requests.length} requests`);
  assert.equal(await kv.jobs("mail").count(), { due: 640, later: 0 });
});

story("a single job costs an idle worker with many places no empty write", async (lab) => {
  const working = worked(sharing(lab).kv, 3, 16);
  const revisions = [];
  for (const value of numbers(3)) {
    await lab.sleep("100ms");
    revisions.push((await lab.kv.jobs("mail").add(value)).revision);
  }
  await working;
  const [first = 0] = revisions;
  assert.equal(revisions, [first, first + 3, first + 6]);
});

story("a worker holds no more jobs than it has places", async (lab) => {
  const { kv } = sharing(lab);
  await addAll(kv, numbers(60));
  let [running, runningMax, heldMax] = [0, 0, 0];
  const handler = async (job: Job): Promise<void> => {
    runningMax = Math.max(runningMax, ++running);
    // The place is not free before the handler returns.
    if (lab.random() < 0.3) await job.finish();
    await lab.sleep(50 * lab.random());
    heldMax = Math.max(heldMax, (await lab.kv.jobs("mail").count()).later);
    running--;
  };
  await kv.jobs("mail").work(handler, { concurrency: 8, signal: AbortSignal.timeout(3_000) });
  assert.equal([runningMax, heldMax <= 8], [8, true]);
  await assertEmpty(lab);
});

story("a batch whose answer is lost counts once, and uses up no try", async (lab) => {
  const answered = new Set<unknown>();
  const { kv } = sharing(lab, async ({ path, headers = {} }, send) => {
    const response = await send();
    const key = new Headers(headers).get("idempotency-key");
    if (!/\/(add|next)$/.test(path) || answered.has(key)) return response;
    answered.add(key);
    throw new Error("the answer is lost");
  });
  await addAll(kv, numbers(40));
  assert.equal((await worked(kv, 40, 16)).sort(), firstTries(numbers(40)).sort());
  await assertEmpty(lab);
});

for (const how of ["a handler", "an abort", "closing"]) {
  story(`a worker that is stopped by ${how} gives back the rest of its batch`, async (lab) => {
    const stop = new AbortController();
    const { kv, requests } = sharing(lab, async ({ path }, send) => {
      const response = await send();
      if (path.endsWith("/next") && how === "an abort") stop.abort();
      if (path.endsWith("/next") && how === "closing") kv[Symbol.dispose]();
      return response;
    });
    await addAll(kv, numbers(50));
    const seen: string[] = [];
    const handler = async (job: Job): Promise<void> => {
      if (seen.push(nameOf(job)) === 10) stop.abort();
      await lab.sleep("1s");
    };
    const options = { concurrency: 30, signal: stop.signal, onError() {} };
    await kv.jobs("mail").work(handler, options);
    assert.ok(seen.length <= 10 && requests.includes("POST back"), `${seen.length} were begun`);
    const rest = firstTries(numbers(50)).filter((name) => !seen.includes(name));
    assert.equal(await worked(lab.kv, rest.length, 1), rest);
  });
}

story("the batch of a worker that dies returns after its lease, and not earlier", async (lab) => {
  await Promise.all(numbers(20).map((value) => lab.kv.jobs("mail").add(value)));
  const [body, headers] = ['{"take":20,"ttl":"5s"}', { "Content-Type": "application/json" }];
  const takenMs = lab.now;
  await lab.kv.request({ method: "POST", path: "/v1/jobs/mail/next", headers, body });
  const first = await worked(sharing(lab).kv, 1, 1);
  assert.ok(lab.now >= takenMs + 5_000);
  const all = [...first, ...(await worked(sharing(lab).kv, 19, 8))];
  assert.equal(new Set(all), new Set(numbers(20).map((value) => `${value} 2`)));
});

story("a worker that stalls with a batch begins only the jobs that it still has", async (lab) => {
  let others: string[] | undefined;
  const { kv, warnings } = sharing(lab, async ({ body }, send) => {
    const response = await send();
    if (!/"take":([2-9]|\d\d)/.test(String(body)) || others !== undefined) return response;
    others = [];
    await lab.sleep("1500ms");
    others = await worked(lab.kv, 3, 1);
    return response;
  });
  await Promise.all(numbers(12).map((value) => kv.jobs("mail").add(value)));
  const seen: string[] = [];
  const handler = async (job: Job): Promise<void> => {
    seen.push(job.text());
    await lab.sleep("3s");
  };
  const options = { concurrency: 12, ttl: "1s", signal: AbortSignal.timeout(10_000) };
  await kv.jobs("mail").work(handler, options);
  const taken = others?.map((name) => name.replace(/ .*/, "")) ?? [];
  assert.equal([...seen, ...taken].sort(), numbers(12).sort());
  assert.ok(warnings.some((warning) => warning.includes("was lost before")));
  await assertEmpty(lab);
});

story("a job that is lost fails its own `finish` only", async (lab) => {
  const { kv, requests } = sharing(lab);
  await addAll(kv, numbers(3));
  const jobs = [];
  for (const _ of numbers(3)) jobs.push(await kv.jobs("mail").take());
  const keys = await Array.fromAsync(lab.kv.keys({ prefix: "mail/due/" }));
  await lab.kv.delete(keys[1] ?? "");
  requests.length = 0;
  const ends = await Promise.allSettled(jobs.map(async (job) => job?.finish()));
  const isLost = (error: unknown) => KvError.is(error, "conflict") && error.outcome;
  assert.equal(
    ends.map((end) => end.status === "rejected" && isLost(end.reason)),
    [false, "not_applied", false],
  );
  assert.is(requests.filter((request) => request === "POST next").length, 1);
  assert.equal(await kv.jobs("mail").count(), { due: 0, later: 0 });
});

story("a late call of `finish` by a handler takes no job", async (lab) => {
  const { kv } = sharing(lab);
  const stop = new AbortController();
  const seen: Job[] = [];
  const handler = async (job: Job): Promise<void> => {
    if (seen.push(job) === 1) return;
    await seen[0]?.finish().catch(() => {});
    stop.abort();
  };
  await addAll(kv, numbers(3));
  await kv.jobs("mail").work(handler, { signal: stop.signal });
  assert.equal(await kv.jobs("mail").count(), { due: 1, later: 0 });
});

story("a proxy that rejects batches gets one, and then single jobs", async (lab) => {
  const { kv, requests } = sharing(lab, ({ path }, send) =>
    /mail\/(add|next|back)$/.test(path) ? refusal(405, "method_not_allowed") : send(),
  );
  await addAll(kv, numbers(20));
  assert.equal((await worked(kv, 20, 8)).sort(), firstTries(numbers(20)).sort());
  assert.equal(
    requests.filter((request) => /add|next/.test(request)),
    ["POST add"],
  );
  await assertEmpty(lab);
});

story("a worker finishes its jobs while a full disk lets it take none", async (lab) => {
  const { kv } = sharing(lab, ({ path, body }, send) =>
    path.endsWith("/next") && !String(body).includes('"take":0')
      ? refusal(507, "no_space")
      : send(),
  );
  await addAll(kv, numbers(12));
  assert.is((await worked(kv, 12, 8)).length, 12);
  await assertEmpty(lab);
});

test.run();
