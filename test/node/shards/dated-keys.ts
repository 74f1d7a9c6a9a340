/** Keys with each kind of deadline, and their state two hours later. */

import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import type { Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { settleMs } from "./keyspace-nodes.ts";

const hourMs = 3_600_000;
const farMs = Date.UTC(2999, 0);

/** They lie on all shards of a keyspace with two. */
export const codes = ["code/1", "code/2", "code/3", "code/4", "code/5", "code/6"];

/** The codes and the key `ttl` have one hour. Returns the last revision. */
export async function putDatedKeys(kv: Client): Promise<number> {
  await until("the cluster accepts dates", settleMs, () =>
    kv.put("far", "v", { expiresAt: farMs }),
  );
  for (const key of codes) await kv.put(key, "v", { expiresAt: Date.now() + hourMs });
  return (await kv.put("ttl", "v", { ttl: hourMs })).revision;
}

/** Sets the time of day of this process forward, until the test ends. */
export function passTwoHours(scope: Scope): void {
  const { now } = Date;
  Date.now = () => now() + 2 * hourMs;
  scope.onEnd(() => void (Date.now = now));
}

async function assertOthersLive(kv: Client): Promise<void> {
  assert.is((await kv.get("far"))?.expiresAtMs, farMs);
  assert.ok(((await kv.get("ttl"))?.ttlMs ?? 0) > hourMs / 2);
}

/** The first read misses its code, and the sweep deletes the codes that no request names. */
export async function assertCodesExpired(kv: Client): Promise<void> {
  assert.not(await kv.get("code/1"));
  await until(
    "the codes are swept",
    settleMs,
    async () => (await kv.count({ prefix: "code/" })) === 0,
  );
  await assertOthersLive(kv);
}

export async function assertCodesHeld(kv: Client): Promise<void> {
  for (const key of codes)
    assert.ok(((await kv.get(key))?.expiresAtMs ?? Infinity) < Date.now(), key);
  assert.is(await kv.count({ prefix: "" }), codes.length + 2);
  await assertOthersLive(kv);
}
