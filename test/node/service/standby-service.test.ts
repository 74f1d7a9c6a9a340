/** A service whose node is a standby: its objects wait for the promotion. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { counter } from "../../../examples/counter.ts";
import { serve, type EmbeddedNodeOptions } from "../../../node/service/service.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { withoutWaiting } from "../../fake-time.ts";

scenario("a service that follows another one continues it after the promotion", async (scope) => {
  const start = async (more: Partial<EmbeddedNodeOptions> = {}) => {
    const [raft = 0, http = 0] = await freePorts(2);
    const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
    const dataDir = scope.temporaryDirectory();
    const service = await serve([counter], { id: 1, cluster, dataDir, log() {}, ...more });
    scope.onEnd(() => service.stop());
    return { service, http };
  };
  const source = await start();
  await source.service.get(counter, "visits").add(5);
  const { service } = await start({ follow: `http://127.0.0.1:${source.http}` });
  const changes = service.changes(counter);
  const seen = changes.next();
  await until("the standby has the counter", 20_000, async () => {
    const entry = await service.kv.get("counter/visits", { level: "local" }).catch(() => undefined);
    return entry ?? null;
  });

  // A retry would wait for a timer.
  const error = await kvErrorOf(withoutWaiting("the call", service.get(counter, "visits").add()));
  assert.is(error.code, "wrong_host");
  assert.match(error.message, "this node is a standby of");

  await source.service.get(counter, "visits").add(1);
  await until("the standby has heard of it", 20_000, async () => (await seen).value ?? null);
  await source.service.stop();
  await service.kv.request({ method: "POST", path: "/v1/standby/promote?force" });
  const next = changes.next();
  const count = (): Promise<number> => service.get(counter, "visits").add(10);
  assert.is(await until("the service continues", 20_000, () => count().catch(() => null)), 16);
  assert.is((await next).value?.state.value, 16);
});

test.run();
