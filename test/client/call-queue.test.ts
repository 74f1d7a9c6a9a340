/** When the queue of shared calls sends a request. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { CallQueue } from "../../client/keys/call-queue.ts";

/** A queue after a lone call, and the calls of each later request. */
async function afterLoneCall() {
  const requests: string[] = [];
  const queue = new CallQueue<string, string>({
    isWrite: false,
    timeoutMs: 10_000,
    newRequest: () => () => true,
    together: (items) => (requests.push(items.join("")), Promise.resolve(items)),
    alone: (item) => (requests.push(item), Promise.resolve(item)),
  });
  await queue.call("first", undefined);
  await new Promise(setImmediate);
  requests.length = 0;
  return { call: (item: string) => queue.call(item, undefined), requests };
}

test("after a lone call, the next one does not wait for a turn of the event loop", async () => {
  const { call } = await afterLoneCall();
  const turn = new Promise((resolve) => setImmediate(resolve, "turn"));
  assert.is(await Promise.race([turn, call("a")]), "a");
});

test("after a lone call, calls of the running code share a request, and then those of a turn", async () => {
  const { call, requests } = await afterLoneCall();
  await Promise.all([call("a"), call("b")]);
  await new Promise(setImmediate);
  const early = call("c");
  for (let step = 0; step < 10; step++) await Promise.resolve();
  await Promise.all([early, call("d")]);
  assert.equal(requests, ["ab", "cd"]);
});

test.run();
