/** Methods that exceed their time limit: their errors, the calls after them, and the settings of the limit. */

import { AsyncLocalStorage, AsyncResource, createHook } from "node:async_hooks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { guardSettings } from "../../../../../../node/service/guard/guard-settings.ts";
import { object, type Service } from "../../../../../../node/service/service.ts";
import { scenario } from "../../../../../e2e/scope.ts";
import { until } from "../../../../../e2e/wait.ts";
import { blockThread, serveAlone } from "../../../../../node/service/lone-service.ts";
import { limitOnlyEndlessRuns } from "../../../../../node/service/method-limit.ts";
import { failureLine } from "../../../../../node/service/scripted-objects.ts";

const user = new AsyncLocalStorage<string>();
let runs = 0;
const spunMs = new Set();
const top = object(
  "top",
  { count: 0 },
  {
    spin({ state }, ms: number = Infinity): number {
      runs++;
      spunMs.add(ms);
      state.count++;
      blockThread(ms);
      return state.count;
    },
    spinAsAdmin(): void {
      runs++;
      user.run("admin", () => new AsyncResource("x").runInAsyncScope(() => blockThread(Infinity)));
    },
    user: () => user.getStore() ?? null,
    exit: () => process.exit(3),
  },
  { timeout: "1s" },
);

const textAt = async (service: Service, path: string): Promise<string> =>
  (await service.fetch(new Request(`http://localhost${path}`))).text();

scenario("only the ended call fails, it runs once, and health warns", async (scope) => {
  const service = await serveAlone(scope, [top]);
  const [a, b] = [service.get(top, "a"), service.get(top, "b")];
  assert.not.match(await textAt(service, "/v1/health"), "top.spin");
  runs = 0;
  // A batch of calls ends by time, so the call of `b` may run at any place.
  limitOnlyEndlessRuns(scope, top, () => spunMs.has(0) && !spunMs.has(Infinity));
  assert.equal(await Promise.all([a.spin(0), failureLine(a.spin()), a.spin(50), b.spin(1)]), [
    1,
    'internal: top.spin of "top/a" did not return within 1000 ms, so it was ended; if it needs longer, raise `timeout` of its kind, `methodTimeout` of `serve` or KV_METHOD_TIMEOUT',
    2,
    1,
  ]);
  assert.is(runs, 4);
  assert.match(
    await textAt(service, "/metrics"),
    'kv_object_ended_runs_total{method="top.spin"} 1',
  );
  assert.match(await textAt(service, "/v1/health"), /node 1 has ended top\.spin .* restart/);
});

scenario("after an end, a waiting call does not run if its client has left", async (scope) => {
  const service = await serveAlone(scope, [top]);
  const post = (signal: AbortSignal | null) =>
    service.fetch(
      new Request("http://localhost/v1/objects/top/a/spin", { method: "POST", signal }),
    );
  runs = 0;
  const responses = await Promise.all([post(null), post(AbortSignal.abort())]);
  assert.equal([runs, ...responses.map(({ status }) => status)], [1, 500, 429]);
});

scenario("an end inside a scope leaves no store behind, and `exit` works again", async (scope) => {
  const one = (await serveAlone(scope, [top])).get(top, "a");
  const hook = createHook({ init: () => {} }).enable();
  scope.onEnd(() => void hook.disable());
  const exit: unknown = Reflect.get(process, "exit");
  runs = 0;
  limitOnlyEndlessRuns(scope, top, () => runs === 0);
  const [line, other] = await Promise.all([failureLine(one.spinAsAdmin()), one.user()]);
  assert.match(line, "did not return");
  assert.equal([other, user.getStore(), await one.user()], [null, undefined, null]);
  assert.match(
    await failureLine(one.exit()),
    /^internal: a method has called `exit`.*exitInMethod/,
  );
  assert.is(Reflect.get(process, "exit"), exit);
});

scenario("`methodTimeout` raises the limit of a kind, or turns it off", async (scope) => {
  for (const methodTimeout of ["1m", "off"]) {
    const service = await serveAlone(scope, [top], { methodTimeout });
    assert.is(await service.get(top, "a").spin(1_600), 1);
  }
  const misspelled = serveAlone(scope, [top], { methodTimout: "1m" } as never);
  assert.match(
    await misspelled.then(() => "", String),
    /no option `methodTimout`; use .*methodTimeout/,
  );
});

test("a variable takes precedence, and wrong settings are rejected by name", () => {
  assert.is(guardSettings({ methodTimeout: "9s" }, { KV_METHOD_TIMEOUT: "" }).timeoutMs, 9_000);
  assert.is(guardSettings({ methodTimeout: 20 }, { KV_METHOD_TIMEOUT: "off" }).timeoutMs, Infinity);
  for (const methodTimeout of [0, "2h", "soon", null as never])
    assert.throws(() => guardSettings({ methodTimeout }, {}), /`methodTimeout` must be .*"off"/);
  assert.throws(() => guardSettings({}, { KV_METHOD_TIMEOUT: "30" }), /KV_METHOD_TIMEOUT must/);
  assert.throws(() => guardSettings({}, { KV_EXIT_IN_METHOD: "1" }), /"throw" or "allow"/);
  assert.throws(() => object("x", {}, {}, { earlyEnd: true } as never), /no option `earlyEnd`/);
});

scenario("above a quota, a suspected method still gets the lock", async (scope) => {
  const service = await serveAlone(scope, [top], { keyspace: "shop" });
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
  const one = service.get(top, "a");
  for (const line of await Promise.all([one.spin(), one.spin()].map(failureLine)))
    assert.match(line, "within 1000 ms", line);
  // Nodes of 1.0.0 write this key after an end.
  await shop.put("top///slow/spin/a", '"ended"', { ttl: "1m" });
});

test.run();
