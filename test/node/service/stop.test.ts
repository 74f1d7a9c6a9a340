/** What becomes of the calls and jobs of a program when its node stops. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import { object, serve, type EmbeddedNodeOptions } from "../../../node/service/service.ts";
import { freePorts } from "../../e2e/ports.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";

const counter = object("counter", { value: 0 }, { add: ({ state }) => ++state.value });

/** Each call of the result starts the only node of one cluster. */
async function starter(scope: Scope) {
  const [raft = 0, http = 0] = await freePorts(2);
  const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
  const dataDir = scope.temporaryDirectory();
  return async (more: Partial<EmbeddedNodeOptions> = {}) => {
    const service = await serve([counter], { id: 1, cluster, dataDir, log: () => {}, ...more });
    scope.onEnd(() => service.stop());
    return service;
  };
}

const outcomeOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => "applied",
    (error: unknown) => (KvError.is(error, "aborted") ? error.outcome : error),
  );

scenario("a call that `stop` interrupts has an outcome, which is true", async (scope) => {
  const start = await starter(scope);
  const service = await start();
  const call = (id: string) => [
    outcomeOf(service.get(counter, `${id}-node`).add()),
    outcomeOf(service.kv.object(counter, `${id}-client`).add()),
  ];
  const before = call("before");
  await service.stop();
  assert.equal(await Promise.all(call("after")), ["not_applied", "not_applied"]);
  const { kv } = await start();
  for (const [at, id] of ["before-node", "before-client"].entries()) {
    const stored = (await kv.get(`counter/${id}`)) === undefined ? "not_applied" : "applied";
    const outcome = await before[at];
    assert.ok(outcome === stored || outcome === "unknown", `${id}: ${String(outcome)}`);
  }
});

test.run();
