/** Idle workers, which wait for offers. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { RawRequest } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { refusal, relayedClient, type ClientRelay } from "../../../../lab/relayed-client.ts";
import { startWorker, story, taken } from "./job-scene.ts";

const never = new Promise<never>(() => {});
const add = (lab: Lab) => lab.kv.jobs("mail").add("");

function nameOf({ path, headers }: RawRequest): string {
  const name = path.replace(/.*\/|\?.*/g, "");
  if (name !== "offer") return name;
  const sent = new Headers(headers);
  return sent.has("kv-take") ? "held" : sent.has("kv-wait") ? "offer" : "accept";
}

/** `attempts` has an element for each run, and `requests` the requests since the worker is idle. */
async function idleWorker(lab: Lab, relay: ClientRelay = (_, send) => send(), options = {}) {
  const [requests, attempts]: [string[], number[]] = [[], []];
  const { kv, warnings } = relayedClient(lab, (request, send) => {
    if (request.path.includes("/jobs/")) requests.push(nameOf(request));
    return relay(request, send);
  });
  const worker = startWorker(kv.jobs("mail"), (job) => void attempts.push(job.attempt), options);
  await lab.sleep("1s");
  requests.length = 0;
  return { ...worker, requests, attempts, warnings };
}

story("an idle worker sends a request in ten seconds, and then accepts a job", async (lab) => {
  const { requests, attempts, stop } = await idleWorker(lab);
  const { revision } = await lab.kv.put("mark", "");
  await lab.sleep("30s");
  assert.equal(requests.splice(0), ["offer", "offer", "offer"]);
  assert.is((await add(lab)).revision, revision + 1);
  await lab.sleep(100);
  assert.equal([requests[0], attempts], ["accept", [1]]);
  await stop();
});

story("a frozen worker delays one job for a moment, and costs no attempt", async (lab) => {
  await idleWorker(lab, (request, send) =>
    nameOf(request) === "offer" ? send().then(() => never) : send(),
  );
  const { attempts, stop } = await idleWorker(lab);
  await add(lab);
  await lab.sleep(150);
  assert.equal(attempts, []);
  await lab.sleep(350);
  await add(lab);
  await lab.sleep(150);
  assert.equal(attempts, [1, 1]);
  await stop();
});

/** A worker whose process stands still from `freeze` on. Its requests stay at the node. */
async function freezingWorker(lab: Lab, options = {}) {
  let isFrozen = false;
  const relay: ClientRelay = async (_, send) => {
    const response = await (isFrozen ? never : send());
    return isFrozen ? never : response;
  };
  return { ...(await idleWorker(lab, relay, options)), freeze: () => void (isFrozen = true) };
}

for (const [name, terms] of [
  ["a plain job", {}],
  ["a job with one attempt", { retry: [] }],
  ["a job of a group", { group: "g" }],
] as const) {
  story(`a worker that freezes just after a job costs ${name} no attempt`, async (lab) => {
    const frozen = await freezingWorker(lab);
    await add(lab);
    await lab.sleep(100);
    assert.equal(frozen.attempts, [1]);
    frozen.freeze();
    await lab.kv.jobs("mail").add("", terms);
    const { attempts, stop } = await idleWorker(lab);
    assert.equal(attempts, [1]);
    await stop();
  });
}

story("a worker that freezes just after a job costs no attempt without offers", async (lab) => {
  let isFrozen = false;
  await idleWorker(lab, async (request, send) => {
    if (request.path.endsWith("/offer")) return refusal(404, "not_found");
    const response = await send();
    return isFrozen ? never : response;
  });
  await add(lab);
  await lab.sleep(100);
  isFrozen = true;
  await add(lab);
  const { attempts, stop } = await idleWorker(lab);
  assert.equal(attempts, [1]);
  await stop();
});

for (const idleMs of [100, 1_000]) {
  story(`a worker with 8 places that freezes after ${idleMs} ms delays one job`, async (lab) => {
    const frozen = await freezingWorker(lab, { concurrency: 8 });
    await lab.times(6, () => add(lab));
    await lab.sleep(idleMs);
    assert.is(frozen.attempts.length, 6);
    frozen.freeze();
    const attempts: number[] = [];
    const { kv } = relayedClient(lab);
    const { stop } = startWorker(kv.jobs("mail"), (job) => void attempts.push(job.attempt));
    for (let count = 0; count < 4; count++) await Promise.all([add(lab), lab.sleep(50)]);
    assert.equal(attempts, [1, 1, 1]);
    await lab.sleep(200);
    assert.equal(attempts, [1, 1, 1, 1]);
    await stop();
  });
}

story("a job that follows after a pause is taken with its add, and accepted", async (lab) => {
  const { requests, attempts, stop } = await idleWorker(lab);
  await add(lab);
  await lab.sleep(100);
  requests.length = 0;
  await lab.kv.jobs("mail").add("", { group: "g" });
  await lab.sleep(100);
  assert.equal([requests[0], requests.at(-1), requests.length], ["accept", "held", 3]);
  assert.equal(attempts, [1, 1]);
  await stop();
});

story("a worker that is too far away to accept in time gets its jobs", async (lab) => {
  const { attempts, requests, stop } = await idleWorker(lab, async (request, send) => {
    if (nameOf(request) === "accept") await lab.sleep(300);
    return send();
  });
  for (let count = 0; count < 12; count++) {
    await add(lab);
    while (attempts.length === count) await lab.sleep(10);
    await lab.sleep(100);
  }
  assert.equal(attempts, Array(12).fill(1));
  assert.is(requests.filter((name) => name === "accept").length, 2);
  await stop();
});

story("a stop waits for no node, and an offered job keeps its attempt", async (lab) => {
  const offered = Promise.withResolvers<void>();
  const { attempts, stop } = await idleWorker(lab, async (request, send) => {
    const response = await send();
    if (nameOf(request) === "offer") offered.resolve();
    return response;
  });
  await Promise.all([offered.promise.then(stop), add(lab)]);
  assert.equal([attempts, (await taken(lab.kv.jobs("mail"))).attempt], [[], 1]);
  const other = await idleWorker(lab);
  const beganMs = performance.now();
  await other.stop();
  assert.ok(performance.now() - beganMs < 10);
});

for (const lost of ["offer", "accept"]) {
  story(`a job runs once if the response to the ${lost} is lost`, async (lab) => {
    let count = 0;
    const { attempts, requests, stop } = await idleWorker(lab, async (request, send) => {
      const response = await send();
      if (nameOf(request) === lost && ++count === 1) throw new Error("the connection was reset");
      return response;
    });
    await add(lab);
    await lab.sleep("2s");
    assert.equal([attempts, requests[0]], [[1], "accept"]);
    await stop();
  });
}

story("a worker waits with reads for a minute if a node does not know offers", async (lab) => {
  let isOld = true;
  const { attempts, requests, warnings, stop } = await idleWorker(lab, (request, send) =>
    isOld && request.path.endsWith("/offer") ? refusal(404, "not_found") : send(),
  );
  await add(lab);
  await lab.sleep("50s");
  assert.equal([attempts, warnings, requests.includes("offer")], [[1], [], false]);
  isOld = false;
  await lab.sleep("25s");
  assert.is(requests.at(-1), "offer");
  await stop();
});

story("adds of a taken id cause one empty offer, and no further requests", async (lab) => {
  const duplicate = (delay = "0s") => lab.kv.jobs("mail").add("", { id: "a", delay });
  await duplicate("1h");
  const { requests, stop } = await idleWorker(lab);
  for (let count = 0; count < 5; count++) await Promise.all([duplicate(), lab.sleep(200)]);
  assert.equal(requests, ["accept", "due"]);
  await stop();
});

test.run();
