/** Workers whose requests wait at a node for the next job, or ask for many jobs. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { RawRequest } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { startWorker, story, taken, until } from "./job-scene.ts";
import { relayedClient, type ClientRelay } from "../../../../lab/relayed-client.ts";
import { leftOfQueue } from "./left-of-queue.ts";

const has = ({ headers }: RawRequest, name: string): boolean => new Headers(headers).has(name);
const cutOff = (): Promise<never> => Promise.reject(new Error("the connection was reset"));
const add = (lab: Lab, value: string) => lab.kv.jobs("mail").add(value, { retry: [] });

/** A worker that has just had a job, and whose held request is at its node. */
async function holdingWorker(lab: Lab, relay: ClientRelay = (_, send) => send(), options = {}) {
  const [requests, seen]: [string[], string[]] = [[], []];
  const noting: ClientRelay = (request, send) => {
    requests.push(has(request, "kv-wait") ? "held" : request.path.replace(/.*\/|\?.*/g, ""));
    return relay(request, send);
  };
  const { kv } = relayedClient(lab, noting, { sharesRequests: true });
  const worker = startWorker(kv.jobs("mail"), (job) => void seen.push(job.text()), options);
  await lab.sleep(100);
  await add(lab, "first");
  while (!requests.includes("held")) await lab.sleep(1);
  await lab.sleep(30);
  requests.length = seen.length = 0;
  return { ...worker, requests, seen };
}

for (const concurrency of [1, 8]) {
  story(
    `with ${concurrency} places, a steady job costs one held request and one finish`,
    async (lab) => {
      const { requests, seen, stop } = await holdingWorker(lab, undefined, { concurrency });
      for (let count = 0; count < 5; count++) await Promise.all([add(lab, "a"), lab.sleep(100)]);
      assert.equal(seen, Array(5).fill("a"));
      assert.equal(requests.toSorted(), [...Array(5).fill("held"), ...Array(5).fill("next")]);
      await stop();
    },
  );
}

story(
  "a worker holds no request before its first job, and one without a write after its last",
  async (lab) => {
    const { kv } = relayedClient(lab, (request, send) => {
      assert.is(request.method, "GET");
      return send();
    });
    const idle = startWorker(kv.jobs("other"), () => {});
    const { requests, stop } = await holdingWorker(lab);
    const { revision } = await lab.kv.put("mark", "");
    await lab.sleep("5s");
    assert.equal([requests, (await lab.kv.put("mark", "")).revision], [["due"], revision + 1]);
    await Promise.all([stop(), idle.stop()]);
  },
);

story("a stop awaits the held request, and gives its job back with its attempt", async (lab) => {
  const { seen, stop } = await holdingWorker(lab);
  await Promise.all([stop(), add(lab, "late")]);
  assert.equal([seen, (await taken(lab.kv.jobs("mail"))).attempt], [[], 1]);
});

story("a try that arrives after the empty response to its retry takes no job", async (lab) => {
  const late: (() => Promise<Response>)[] = [];
  const { seen, stop } = await holdingWorker(lab, (request, send) =>
    has(request, "kv-wait") && late.push(send) === 1 ? cutOff() : send(),
  );
  await lab.sleep("2s");
  await stop();
  await add(lab, "one");
  await late[0]?.();
  assert.equal([seen, (await taken(lab.kv.jobs("mail"))).attempt], [[], 1]);
});

story("a held request on a dead connection is repeated as soon as any other write", async (lab) => {
  let count = 0;
  const { seen, stop } = await holdingWorker(lab, (request, send) =>
    has(request, "kv-wait") && ++count === 1 ? send().then(() => new Promise(() => {})) : send(),
  );
  await add(lab, "one");
  await lab.sleep("3s");
  assert.equal(seen, ["one"]);
  await stop();
});

story(
  "a worker that waits with reads gets jobs beside one that holds its requests",
  async (lab) => {
    const { seen, stop } = await holdingWorker(lab);
    const proxy = relayedClient(
      lab,
      (request, send) => {
        const { "KV-Wait": _wait, ...headers } = request.headers ?? {};
        Object.assign(request, { headers });
        return send();
      },
      { sharesRequests: true },
    );
    let count = 0;
    const other = startWorker(proxy.kv.jobs("mail"), () => void count++);
    for (let at = 0; at < 100; at++) await Promise.all([add(lab, "a"), lab.sleep(100)]);
    assert.ok(count > 0 && seen.length > 0, `${count} and ${seen.length}`);
    await Promise.all([stop(), other.stop()]);
  },
);

/** Records the number of jobs in each exchange, and loses the response to one with more than 60 if `losesWide`. */
function wideProxy(lab: Lab) {
  const node = { losesWide: false, widths: [] as number[] };
  const relay: ClientRelay = async (request, send) => {
    if (!request.path.endsWith("/next")) return send();
    const { finish, take } = JSON.parse(String(request.body));
    const response = await send();
    const text = await response.text();
    if (node.losesWide && finish.length + take > 60) {
      node.losesWide = false;
      return cutOff();
    }
    node.widths.push(finish.length + JSON.parse(text).jobs.length);
    return new Response(text, response);
  };
  return Object.assign(node, relayedClient(lab, relay, { sharesRequests: true }));
}

story("a worker loses no attempt if a wide request is cut off", async (lab) => {
  const node = wideProxy(lab);
  const attempts: number[] = [];
  const worker = startWorker(node.kv.jobs("mail"), (job) => void attempts.push(job.attempt), {
    concurrency: 64,
  });
  const widest = async (): Promise<number> => {
    node.widths.length = attempts.length = 0;
    await lab.kv.jobs("mail").pause();
    await lab.times(400, () => add(lab, "a"));
    await lab.kv.jobs("mail").resume();
    await until(lab, async () => (await leftOfQueue(lab.kv, "mail")) === 0);
    assert.equal(attempts, Array(400).fill(1));
    return Math.max(...node.widths);
  };
  assert.ok((await widest()) > 60);
  node.losesWide = true;
  assert.ok((await widest()) > 60 && !node.losesWide, "the retry gets the stored result");
  await worker.stop();
});

test.run();
