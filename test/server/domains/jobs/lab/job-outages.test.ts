/** Handlers that end while their worker reaches no node for longer than the timeout of a call. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as library from "@deno/kv";
import { openKv } from "../../../../../client/adapters/deno-kv.ts";
import { KvError, type Client, type Job } from "../../../../../client/client.ts";
import type { Lab } from "../../../../../lab/simulate.ts";
import { hasState, startWorker, story, until } from "./job-scene.ts";
import { relayedClient, type ClientRelay } from "../../../../lab/relayed-client.ts";

const timeoutMs = 3_000;
const outageMs = 14_000;
const rejected = -1;
const once = { id: "one", retry: [], keepResult: "1h" };

/** After `cut`, the client reaches no node for `outageMs`. The nodes still execute its first `executed` writes. With `rejected`, all outcomes are `not_applied`. */
function breakable(lab: Lab, executed = 0) {
  let [endMs, writes] = [0, 0];
  const relay: ClientRelay = async ({ method }, send) => {
    if (lab.now >= endMs) return send();
    if (executed === rejected)
      throw Object.assign(new Error("ECONNREFUSED"), { code: "ECONNREFUSED" });
    if (method !== "GET" && writes++ < executed) await send();
    throw new Error("the connection was reset");
  };
  const client = relayedClient(lab, relay, { sharesRequests: true, timeout: timeoutMs });
  return { ...client, cut: (ms = outageMs): void => void (endMs ||= lab.now + ms) };
}

const commit = (job: Job, kv: Client) => job.commit(kv.txn().do({ op: "incr", key: "sum" }));

type Ending = (job: Job, kv: Client) => unknown;

const endings: readonly (readonly [string, Ending, RegExp])[] = [
  ["returns", () => {}, /^finished/],
  ["returns a result", () => "sent", /^finished sent/],
  ["throws", () => Promise.reject(new Error("on purpose")), /^failed .*on purpose/],
  ["times out", () => new Promise(() => {}), /^failed .*`timeout`/],
  ["calls `finish`", (job) => job.finish(), /^finished/],
  ["calls `finish` with a result", (job) => job.finish({ result: "sent" }), /^finished sent/],
  [
    "ignores an error of `finish`",
    (job) => job.finish({ result: "sent" }).catch(() => {}),
    /^finished sent/,
  ],
  ["ignores an error of `fail`", (job) => job.fail("bad").catch(() => {}), /^failed bad/],
  ["calls `giveBack`", (job) => job.giveBack({ error: "later" }), /^failed later/],
];

for (const [what, end, expected] of endings) {
  for (const [executed, lost] of [
    [rejected, "connection"],
    [0, "request"],
    [1, "response"],
  ] as const) {
    story(
      `a job ends after an outage if its handler ${what} and the ${lost} is lost`,
      async (lab) => {
        const mail = lab.kv.jobs("mail");
        await mail.add("one", once);
        const { kv, cut } = breakable(lab, executed);
        const handler = (job: Job): unknown => {
          cut();
          return end(job, kv);
        };
        const worker = startWorker(kv.jobs("mail"), handler, { ttl: "5m", timeout: "4s" });
        // A shared request waits for a real turn of the event loop, in which one long sleep would pass at once.
        const endMs = lab.now + outageMs + 2_000;
        await until(lab, () => lab.now > endMs);
        const job = await mail.get("one");
        assert.match(`${job?.state} ${job?.error ?? String(job?.result)}`, expected);
        await worker.stop();
        assert.equal(worker.lost, []);
      },
    );
  }
}

for (const executed of [0, 1]) {
  story(
    `a commit counts once if its handler ignores the outcome unknown (${executed} executed)`,
    async (lab) => {
      await lab.kv.jobs("mail").add("one", { id: "one" });
      const { kv, cut } = breakable(lab, executed);
      const handler = async (job: Job): Promise<void> => {
        cut();
        await commit(job, kv).catch(() => {});
      };
      startWorker(kv.jobs("mail"), handler, { ttl: "5m" });
      await until(lab, () => hasState(lab.kv.jobs("mail"), "one", "finished"));
      assert.is((await lab.kv.get("sum"))?.text(), "1");
    },
  );
}

for (const result of [undefined, "sent"]) {
  story(
    `a job returns if its handler ignores a commit in an outage, and returns ${result}`,
    async (lab) => {
      await lab.kv.jobs("mail").add("one", { id: "one", keepResult: "1h" });
      const { kv, cut } = breakable(lab, rejected);
      const handler = async (job: Job): Promise<unknown> => {
        cut();
        await commit(job, kv).catch(() => {});
        return result;
      };
      startWorker(kv.jobs("mail"), handler, { ttl: "5m" });
      await until(lab, () => hasState(lab.kv.jobs("mail"), "one", "finished"));
      assert.is((await lab.kv.get("sum"))?.text(), "1");
    },
  );
}

story("a commit that reaches the nodes late finishes a last attempt", async (lab) => {
  await lab.kv.jobs("mail").add("one", once);
  const relay: ClientRelay = async (request, send) => {
    if (request.path !== "/v1/txn") return send();
    lab
      .sleep("5s")
      .then(() => lab.kv.request(request, { idempotencyKey: false }))
      .catch(() => {});
    throw new Error("the connection was reset");
  };
  const { kv } = relayedClient(lab, relay, { timeout: timeoutMs });
  startWorker(kv.jobs("mail"), (job) => commit(job, kv));
  await until(lab, () => hasState(lab.kv.jobs("mail"), "one", "finished"));
});

for (const executed of [rejected, 0]) {
  story(
    `a worker stops when the commit of its handler times out (${executed} executed)`,
    async (lab) => {
      await lab.kv.jobs("mail").add("one");
      const { kv, cut } = breakable(lab, executed);
      let endMs = 0;
      const handler = (job: Job): unknown => {
        cut();
        endMs = lab.now + timeoutMs + 500;
        return commit(job, kv);
      };
      const worker = startWorker(kv.jobs("mail"), handler, { ttl: "6s" });
      await until(lab, () => endMs > 0);
      await worker.stop();
      assert.ok(lab.now <= endMs, `${lab.now - endMs} ms late`);
    },
  );
}

for (const ms of [22_000, 25_000, 28_000]) {
  story(
    `a job ends with the token of a renewal whose response an outage of ${ms} ms has lost`,
    async (lab) => {
      await lab.kv.jobs("mail").add("one", once);
      const { kv, cut } = breakable(lab, 1);
      const worker = startWorker(kv.jobs("mail"), () => {
        cut(ms);
        return lab.sleep("11s");
      });
      await until(lab, () => hasState(lab.kv.jobs("mail"), "one", "finished"));
      assert.equal(worker.lost, []);
    },
  );
}

story("a job that another worker has got during an outage is reported as lost", async (lab) => {
  await lab.kv.jobs("mail").add("one");
  const { kv, cut, warnings } = breakable(lab);
  const { lost } = startWorker(kv.jobs("mail"), () => cut(), { ttl: "2s" });
  await lab.sleep("5s");
  assert.match(warnings.join(), "cannot end a job, and tries again");
  const job = await lab.kv.jobs("mail").take();
  await until(lab, () => lost.length > 0);
  assert.ok(KvError.is(lost[0], "conflict"));
  assert.match(String(lost[0]), "confirmed as finished, and may be done again");
  await job?.finish();
});

for (const [what, end] of endings.slice(0, 3)) {
  story(
    `a worker whose handler ${what} stops in an outage within the timeout of a call`,
    async (lab) => {
      await lab.kv.jobs("mail").add("one", once);
      const { kv, cut } = breakable(lab);
      const worker = startWorker(kv.jobs("mail"), (job) => {
        cut();
        return end(job, kv);
      });
      await lab.sleep("4s");
      const endMs = lab.now + timeoutMs;
      await worker.stop();
      assert.equal([lab.now <= endMs, worker.lost.length], [true, 1]);
    },
  );
}

story(
  "the worker in a node finishes its job after the majority was down for longer than `ttl`",
  async (lab) => {
    const [own, ...others] = lab.nodes;
    assert.ok(own);
    const added = await own.kv.jobs("mail").add("one", once);
    const handler = (): string => {
      for (const node of others) node.kill();
      return "sent";
    };
    startWorker(own.kv.jobs("mail"), handler);
    await lab.sleep("40s");
    for (const node of others) node.start();
    assert.is(await added.result(), "sent");
  },
  3,
);

story(
  "a Deno KV queue delivers a value again after an outage, and then deletes it",
  async (lab) => {
    const { kv, cut } = breakable(lab);
    const db = await openKv(library, kv);
    await db.enqueue("one");
    let deliveries = 0;
    const { error } = console;
    console.error = () => {};
    const listening = db.listenQueue(() => {
      cut();
      if (++deliveries === 1) throw new Error("on purpose");
    });
    await lab.sleep(outageMs + 4_000).finally(() => (console.error = error));
    assert.equal([deliveries, await lab.kv.jobs("deno/").count()], [2, { due: 0, later: 0 }]);
    db.close();
    await listening;
  },
);

test.run();
