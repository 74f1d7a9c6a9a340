/** Tries that may have been executed, although the client gets a response that looks like a rejection. */

import * as library from "@deno/kv";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openKv } from "../../../client/adapters/deno-kv.ts";
import { connect } from "../../../client/client.ts";
import { simulate } from "../../../lab/simulate.ts";
import { lost, rawEntry, rawProblem, RawServer } from "../../client/raw-server.ts";
import { rejection, relayedClient, type ClientRelay } from "../relayed-client.ts";

for (const header of ["passes", "drops"]) {
  test(`a sum of Deno KV without a majority is retried, and then unknown, if a proxy ${header} the header with the outcome`, () =>
    simulate({ seeds: 1 }, async (lab) => {
      const [keys, said] = [[] as unknown[], [] as unknown[]];
      const relay: ClientRelay = async ({ path, headers }, send) => {
        if (path.startsWith("/v2/atomic_write")) keys.push(headers?.["Idempotency-Key"]);
        if (keys.length > 1) throw new TypeError("connect ECONNREFUSED");
        const response = await send();
        if (!response.ok) said.push(response.status, response.headers.get("x-kv-outcome"));
        if (header === "drops") response.headers.delete("x-kv-outcome");
        return response;
      };
      const { leader } = lab;
      const direct = await openKv(library, leader.kv);
      await direct.set(["n"], new library.KvU64(0n));
      const db = await openKv(library, relayedClient(leader, relay, { timeout: "25s" }).kv);
      for (const node of lab.nodes) if (node !== leader) node.pause("25s");
      const error = await rejection(db.atomic().sum(["n"], 1n).commit());
      assert.equal([error.code, error.outcome], ["timeout", "unknown"]);
      assert.equal(said, [409, "unknown"]);
      assert.ok(keys.length > 1 && new Set(keys).size === 1, "the retries have the same key");
    }));
}

test("a write that is rejected after a kept connection has lost it is unknown", async () => {
  const server = new RawServer((request, nth) => {
    if (nth === 1) return rawEntry("1");
    return nth === 2 ? lost(request) : rawProblem(403, "forbidden", { outcome: "not_applied" });
  });
  const kv = connect(await server.listen(), { discover: false });
  try {
    await kv.get("k");
    const error = await rejection(kv.incr("k"));
    assert.equal([error.code, error.outcome], ["forbidden", "unknown"]);
  } finally {
    kv.close();
    await server.close();
  }
});

test.run();
