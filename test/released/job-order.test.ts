/** The library of 1.1.0 with today's simulated nodes, which give turns to jobs. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../client/client.ts";
import { callWrites, commitPlan } from "../../client/objects/call-rows.ts";
import type { deliverOutgoing } from "../../client/objects/delivery.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { shared } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { startWorker, until } from "../lab/job-scene.ts";
import { relayedClient, type ClientRelay } from "../lab/relayed-client.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";

interface ReleasedModules {
  readonly simulate: typeof simulate;
  readonly Client: typeof Client;
  readonly deliverOutgoing: typeof deliverOutgoing;
}

const reason = whyNoHistory("6755b4cf");

const released = shared(async (scope) => {
  if (reason !== null) return null;
  const folder = checkOutReleased(scope, "6755b4cf");
  const modules = {};
  for (const file of ["lab/simulate.ts", "client/client.ts", "client/objects/delivery.ts"])
    Object.assign(modules, await import(join(folder, file)));
  return modules as ReleasedModules;
});

const alone = { nodes: 1, seeds: 1 };
const clientOf = (lab: Lab, old: ReleasedModules): Client =>
  relayedClient(lab, undefined, { sharesRequests: true, ClientClass: old.Client }).kv;

const withReleased = (name: string, run: (old: ReleasedModules) => Promise<unknown>): void =>
  test(name, async () => {
    const old = released();
    if (old === null) return skipped(reason ?? "");
    await run(old);
  });

withReleased(
  "jobs that 1.1.0 has stored keep their places, and its worker gets all jobs in order",
  async (old) => {
    const at = Date.UTC(2_001, 0);
    const rows = new Map<string, string>();
    await old.simulate(alone, async ({ kv }) => {
      for (const id of ["x", "y", "z"]) await kv.jobs("q").add(id, { id, at });
      for await (const row of kv.list({ prefix: "q/" })) rows.set(row.key, row.text());
    });
    await simulate(alone, async (lab) => {
      for (const [key, value] of rows) await lab.kv.put(key, value);
      const jobs = clientOf(lab, old).jobs("q");
      await Promise.all(["c", "b", "a"].map((id) => jobs.add(id, { id, at })));
      await (await jobs.add("cancelled", { at })).cancel();
      const last = await jobs.add("plain", { at });
      const ids: string[] = [];
      const worker = startWorker(jobs, ({ id }) => void ids.push(id));
      await until(lab, () => ids.length === 7);
      await worker.stop();
      assert.equal(ids, ["x", "y", "z", "c", "b", "a", last.id]);
      assert.equal([worker.errors, await jobs.count()], [[], { due: 0, later: 0 }]);
    });
  },
);

withReleased("1.1.0 does not deliver the job of an object without its options", (old) =>
  simulate(alone, async (lab) => {
    const place = { kind: "order", id: "7", type: "outgoing", name: "0".repeat(32) } as const;
    const to = { queue: "q", value: "1", delayMs: 0, options: { id: "a" } };
    const after = { at: 0, method: "", args: [], to };
    await commitPlan(lab.kv, { when: [], do: callWrites(place, { before: null, after }) });
    const fired = await old.deliverOutgoing(
      clientOf(lab, old),
      { name: "order", sendsTo: ["q"] },
      place,
    );
    assert.is(fired.is === "thrown" && !fired.isFinal, true);
    assert.equal(await lab.kv.jobs("q").count(), { due: 0, later: 0 });
  }),
);

withReleased(
  "with nodes of 1.1.0, retried adds count once, and have revisions of their own",
  (old) =>
    old.simulate(alone, async (lab) => {
      const paths: string[] = [];
      const losing: ClientRelay = async ({ path }, send) => {
        const response = await send();
        if (paths.push(path) === 2) throw new Error("the response is lost");
        return response;
      };
      const jobs = relayedClient(lab, losing, { sharesRequests: true }).kv.jobs("q");
      const added = await Promise.all(Array.from({ length: 12 }, () => jobs.add("a")));
      assert.equal(paths, [
        "/v1/jobs/q/add?revisions=own",
        "/v1/batch/requests",
        "/v1/batch/requests",
      ]);
      assert.is(new Set(added.map(({ revision }) => revision)).size, 12);
      assert.equal(await jobs.count(), { due: 12, later: 0 });
    }),
);

test.run();
