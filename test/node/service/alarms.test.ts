/** The runner in a real node: its metrics, its end, and a standby. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  object,
  serve,
  type EmbeddedNodeOptions,
  type Service,
} from "../../../node/service/service.ts";
import type { Clock, Timer } from "../../../server/ports.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { throughout, until } from "../../e2e/wait.ts";
import { bell } from "./bell.ts";

async function start(scope: Scope, more: Partial<EmbeddedNodeOptions> = {}) {
  const [raft = 0, http = 0] = await freePorts(2);
  const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
  const dataDir = scope.temporaryDirectory();
  const service = await serve([bell, object("other", {}, {})], {
    id: 1,
    cluster,
    dataDir,
    log() {},
    ...more,
  });
  scope.onEnd(() => service.stop());
  return { service, http };
}

const metricsOf = async ({ kv }: Service): Promise<string> =>
  new TextDecoder().decode((await kv.request({ method: "GET", path: "/metrics" })).bytes);

async function metricOf(service: Service, name: string): Promise<number> {
  const line = new RegExp(`^kv_object_pending_${name}\\{kind="bell"\\} (\\d+)$`, "m");
  return Number(line.exec(await metricsOf(service))?.[1]);
}

/** `pending` has a stack for each timer that will fire. */
function countingClock(own: Clock, pending: Set<Error>): Clock {
  const counted =
    (isOnce: boolean) =>
    (ms: number, run: () => void): Timer => {
      const origin = new Error(`a timer of ${ms} ms`);
      pending.add(origin);
      const timer = own[isOnce ? "after" : "every"](ms, () => {
        if (isOnce) pending.delete(origin);
        run();
      });
      return {
        cancel() {
          pending.delete(origin);
          timer.cancel();
        },
      };
    };
  return { ...own, after: counted(true), every: counted(false) };
}

scenario("the metrics count the alarms that ran, threw and failed", async (scope) => {
  const lines: string[] = [];
  const { service } = await start(scope, { log: (line) => void lines.push(line) });
  assert.is(await metricOf(service, "failures_total"), 0);
  await service.get(bell, "broken").setBroken(true);
  await service.get(bell, "broken").set("x", 0);
  await service.get(bell, "a").set("x", 0, "refuse");
  await service.get(bell, "a").set("y", 10);
  await until("all are counted", 5_000, async () => {
    const names = ["late_seconds_count", "failures_total", "retries_total"];
    const [ran, failed, retried = 0] = await Promise.all(
      names.map((name) => metricOf(service, name)),
    );
    return ran === 1 && failed === 1 && retried > 0;
  });
  assert.match(lines.join("\n"), /the next try is in 100 ms: Error: the bell is broken/);
  assert.match(await metricsOf(service), /^kv_watchers 1$/m, "all kinds share one watcher");
});

scenario("a service that is stopped leaves no timer of its runner", async (scope) => {
  const pending = new Set<Error>();
  const ofRunner = (): Error[] =>
    [...pending].filter(({ stack }) => stack?.includes("service/runner/"));
  const { service } = await start(scope, { clock: (own) => countingClock(own, pending) });
  await service.get(bell, "a").set("x", 1_900);
  await until(
    "the runner has its tick and waits for the alarm",
    5_000,
    () => ofRunner().length === 2,
  );
  await service[Symbol.asyncDispose]();
  assert.equal(ofRunner(), []);
});

scenario("a standby runs alarms only after its promotion", async (scope) => {
  const source = await start(scope);
  await source.service.get(bell, "a").setAt("x", Date.now() + 3_600_000);
  const inTwoHours = (own: Clock): Clock => ({ ...own, wallMs: () => own.wallMs() + 7_200_000 });
  const { service } = await start(scope, {
    follow: `http://127.0.0.1:${source.http}`,
    clock: inTwoHours,
  });
  await until("the standby has the alarm", 20_000, () =>
    service.kv.get("bell/a", { level: "local" }),
  );
  await throughout(1_100, async () => {
    assert.match(await metricsOf(service), /^kv_watchers 0$/m, "no kind runner is started");
  });
  await source.service.stop();
  await service.kv.request({ method: "POST", path: "/v1/standby/promote?force" });
  await until(
    "the alarm has run",
    20_000,
    async () => (await service.get(bell, "a").rings()) === 1,
  );
});

test.run();
