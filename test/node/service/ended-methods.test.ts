/** Methods that are ended: their errors, and what many of them cost. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { object } from "../../../client/objects/object.ts";
import { serve, type Service } from "../../../node/service/service.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { startMembers } from "../embedded-nodes.ts";
import { failureLine } from "./scripted-objects.ts";

/** The objects whose method has run for nearly the time of a first run. */
const longRuns = new Set<string>();
const top = object(
  "top",
  {},
  {
    spin(): void {
      for (;;);
    },
    spinIf({ id }, loops: boolean): string {
      const longMs = performance.now() + 450;
      for (;;) {
        if (!loops) return "returned";
        if (performance.now() > longMs) longRuns.add(id);
      }
    },
  },
  { timeout: "600ms" },
);

let begunRuns = 0;
const lazy = object(
  "lazy",
  {},
  {
    prepare(): number {
      begunRuns++;
      for (const endMs = performance.now() + 900; performance.now() < endMs;);
      return begunRuns;
    },
  },
  { earlyEnd: false, timeout: "1m" },
);

scenario(
  "a call that was ended on another node is not blamed on an earlier call",
  async (scope) => {
    const lines: string[] = [];
    const log = (line: string): void => void lines.push(line);
    const [service] = (await startMembers(scope, (each) => serve([top], { ...each, log }))).nodes;
    // A node leaves this mark. A client that has waited in vain for that node sends the same call to the next one.
    await service.kv.put("top///slow/spin/a", '"ended"');
    assert.is(
      await failureLine(service.get(top, "a").spin()),
      'internal: top.spin of "top/a" did not return within 500 ms, so it was ended; it gets no more time for up to 10 minutes, because a run of it has already taken the whole 600 ms',
    );
    assert.not.match(lines.join("\n"), "runs it again");
    // The outcome says whether anything was changed. Only the client knows all tries.
    assert.is(
      await failureLine(service.get(top, "b").spin()),
      'internal: top.spin of "top/b" did not return within 600 ms, so it was ended',
    );
    assert.match(
      lines.join("\n"),
      /"top\/b" did not return within 500 ms; this node runs it again/,
    );
  },
);

async function startOne(scope: Scope, more: { keyspace?: string } = {}) {
  const [raft = 0, http = 0] = await freePorts(2);
  const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
  const dataDir = scope.temporaryDirectory();
  const service = await serve([top, lazy], { id: 1, cluster, dataDir, log: () => {}, ...more });
  scope.onEnd(() => service.stop());
  return service;
}

const endedRunsOf = async (service: Service): Promise<number> => {
  const text = await (await service.fetch(new Request("http://localhost/metrics"))).text();
  return Number(/^kv_object_ended_runs_total\{method="top.spinIf"\} (\d+)/m.exec(text)?.[1]);
};

scenario("a method that loops for many objects gets a long run for few of them", async (scope) => {
  const service = await startOne(scope);
  longRuns.clear();
  const calls = Array.from({ length: 30 }, (_, id) => service.get(top, `${id}`).spinIf(true));
  for (const line of await Promise.all(calls.map(failureLine)))
    assert.match(line, /^(?:internal|overloaded): /);
  assert.ok(longRuns.size < 15, `${longRuns.size} long runs`);
  assert.ok((await endedRunsOf(service)) >= 30);
});

scenario(
  "an ended call is answered before the later calls of its object have run",
  async (scope) => {
    const service = await startOne(scope);
    const calls = Array.from({ length: 30 }, () => failureLine(service.get(top, "a").spinIf(true)));
    await calls[0];
    const count = await endedRunsOf(service);
    await Promise.all(calls);
    assert.ok(count < 15, `${count} runs before the first response`);
  },
);

scenario(
  "while a method loops for many objects, the retry of a postponed call does not run",
  async (scope) => {
    const service = await startOne(scope);
    // Another node has just ended the method.
    await service.kv.put("top///slow/spinIf", '"ended"', { ttl: "1h" });
    const call = (id: string) => failureLine(service.get(top, id).spinIf(true));
    for (const id of "abc") assert.match(await call(id), /^overloaded: /);
    const count = await endedRunsOf(service);
    for (const id of "abc") assert.match(await call(id), /^overloaded: /);
    assert.is(await endedRunsOf(service), count);
  },
);

scenario("with `earlyEnd: false`, a slow method runs once", async (scope) => {
  const service = await startOne(scope);
  assert.is(await service.get(lazy, "a").prepare(), 1);
  assert.throws(() => object("x", {}, {}, { earlyEnd: "no" as never }), /must be true or false/);
});

scenario("above a quota, the other nodes still learn that a method was ended", async (scope) => {
  const service = await startOne(scope, { keyspace: "shop" });
  const headers = { "Content-Type": "application/json" };
  const body = JSON.stringify({ name: "shop", replicas: 1, maxBytes: 1 << 20 });
  const made = await service.fetch(
    new Request("http://localhost/v1/keyspaces", { method: "POST", headers, body }),
  );
  assert.ok(made.ok, await made.text());
  const shop = service.kv.keyspace("shop");
  let count = 0;
  await until("the keyspace is full", 60_000, async () =>
    (await failureLine(shop.put(`${count++}`, "x".repeat(300_000)))).startsWith("no_space"),
  );
  assert.match(await failureLine(service.get(top, "a").spin()), "within 600 ms");
  assert.is((await shop.get("top///slow/spin/a"))?.text(), '"ended"');
});

test.run();
