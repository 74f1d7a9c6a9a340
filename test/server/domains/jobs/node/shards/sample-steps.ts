/** A suspended parent with a step, an early signal, a finished child and a waiting child, for tests of copies. */

import * as assert from "uvu/assert";
import type { Client } from "../../../../../../client/client.ts";
import { must } from "../../../../../../server/base/assert.ts";
import { addressesBelow } from "../../lab/left-of-queue.ts";

type QueueNames = readonly [parents: string, children: string];

const usualNames: QueueNames = ["{mail}parents", "{mail}children"];

/** Runs a worker until `ended` resolves. Its step returns `text`. */
async function working<T>(kv: Client, names: QueueNames, text: string, ended: () => Promise<T>) {
  const stop = new AbortController();
  const work = kv
    .jobs(names[0])
    .work(
      async (job) => [
        await job.step("first", () => text),
        await job.children("both", kv.jobs(names[1]), ["a", "b"]),
        await job.waitFor("early", { timeout: "1h" }),
      ],
      { signal: stop.signal },
    );
  try {
    return await ended();
  } finally {
    stop.abort();
    await work;
  }
}

async function finishChild(kv: Client, [, children]: QueueNames): Promise<void> {
  const child = must(await kv.jobs(children).take({ wait: "1m" }), "a child is due");
  await child.finish({ result: child.text() });
}

/** Cancels the parent, and checks that its waiting child is cancelled too. */
export async function cancelSteps(kv: Client, [parents, children]: QueueNames): Promise<void> {
  assert.is((await kv.jobs(children).status()).due, 1);
  assert.is(await kv.jobs(parents).cancel("parent"), true);
  assert.is((await kv.jobs(children).status()).due, 0);
}

/** Resolves to the check of a copy, whose queues may have other names. */
export async function fillSteps(source: Client, names = usualNames) {
  await source.jobs(names[0]).add("", { id: "parent", keepResult: "1h" });
  await source.jobs(names[0]).signal("parent", "early", 7);
  await working(source, names, "source", async () => {
    await finishChild(source, names);
    // A worker that stops earlier gives the parent back.
    while ((await source.jobs(names[0]).get("parent"))?.state !== "delayed");
  });
  return async (kv: Client, copied = names): Promise<void> => {
    const result = await working(kv, copied, "copy", async () => {
      await finishChild(kv, copied);
      return kv.jobs(copied[0]).result("parent", { wait: "1m" });
    });
    const ends = ["a", "b"].map((value) => ({ status: "fulfilled", value }));
    assert.equal(result, ["source", ends, { value: 7 }]);
    const keys = await addressesBelow(kv, `${copied[0]}/job/`);
    assert.equal(
      keys.filter((key) => key.includes(".steps")),
      [],
    );
  };
}
