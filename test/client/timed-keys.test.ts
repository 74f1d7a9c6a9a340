/** The client makes timed idempotency keys only while it knows that the cluster has the feature `timed-keys`. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { Endpoints } from "../../client/requests/endpoints.ts";
import { statusIn } from "../../client/requests/node-status.ts";
import { simulate } from "../../lab/simulate.ts";
import { problem, written } from "./fake-server.ts";

test("a client with a token learns the feature although the leader's address is learned, and a retry keeps its key", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    const members = [1, 2].map((id) => ({ id, http: `a:${id}` }));
    const view = { term: 1, appliedIndex: 1, leaderId: 2, members };
    let features: string[] = [];
    let isFailing = false;
    let keys: string[] = [];
    using kv = connect("a:1", {
      token: "secret",
      fetch: async (url, init) => {
        const { pathname, port } = new URL(url);
        const headers = new Headers(init.headers);
        const node = { nodeId: Number(port), clusterId: "c" };
        if (pathname === "/v1/status") {
          if (!headers.has("authorization")) return problem(401, "unauthorized", node);
          return Response.json({ ...node, ...view, features });
        }
        keys.push(headers.get("idempotency-key") ?? "");
        return isFailing ? problem(504, "timeout", { outcome: "unknown" }) : written(1);
      },
    });
    const isTimedLater = async (): Promise<boolean | undefined> => {
      for (const pause of ["31s", "1s", "1s"]) {
        await lab.sleep(pause);
        await kv.put("k", "v");
      }
      return keys.at(-1)?.endsWith("~kvt");
    };
    assert.is(await isTimedLater(), false);
    features = ["timed-keys"];
    assert.is(await isTimedLater(), true);
    features = [];
    assert.is(await isTimedLater(), false);

    [features, isFailing, keys] = [["timed-keys"], true, []];
    const retried = kv.put("k", "v");
    await lab.sleep("3s");
    isFailing = false;
    await retried;
    await kv.put("k", "v");
    assert.ok(keys.length > 2);
    const areTimed = [...new Set(keys)].map((key) => key.endsWith("~kvt"));
    assert.equal(areTimed, [false, true]);
  }));

test("the feature of one cluster does not count for another cluster", () => {
  const endpoints = new Endpoints(["a:1", "a:2"], { nowMs: () => 0, warn: () => {} });
  const learn = (nodeId: number, clusterId: string, features?: string[]): boolean => {
    endpoints.learn(`http://a:${nodeId}`, statusIn({ nodeId, clusterId, features }));
    return endpoints.hasTimedKeys;
  };
  assert.is(learn(1, "ours", []), false);
  assert.is(learn(2, "other", ["timed-keys"]), false);
  assert.is(learn(1, "ours", ["timed-keys"]), true);
  assert.is(learn(1, "next"), false);
});

test("without discovery, only a recent response that offers timed keys enables them, and a retry keeps its key", () =>
  simulate({ nodes: 1, seeds: 1 }, async (lab) => {
    let turns: ("offer" | "plain" | "lost" | "gateway")[] = [];
    const keys = new Set<string | null>();
    using kv = connect("proxy:1", {
      token: "secret",
      discover: false,
      fetch: async (_, init) => {
        if (init.method !== "PUT") return Response.json({});
        keys.add(new Headers(init.headers).get("idempotency-key"));
        const turn = turns.shift() ?? "lost";
        if (turn === "lost") throw new TypeError("lost");
        if (turn === "gateway") return new Response("", { status: 502 });
        const response = written(1);
        if (turn === "offer") response.headers.set("x-kv-timed-keys", "c");
        return response;
      },
    });
    const isTimed = async (...responses: typeof turns): Promise<boolean | undefined> => {
      turns = responses;
      keys.clear();
      await kv.put("k", "v").catch(() => {});
      assert.is(keys.size, 1);
      return [...keys][0]?.endsWith("~kvt");
    };
    assert.is(await isTimed("lost", "offer"), false);
    assert.is(await isTimed("gateway", "plain"), true);
    assert.is(await isTimed("offer"), false, "after a response without the offer");
    assert.is(await isTimed("lost"), true);
    assert.is(await isTimed("offer"), false, "after an outage");
    await lab.sleep("31s");
    assert.is(await isTimed("offer"), false, "after a pause");
  }));

/** Lets a proxy switch to the cluster `next` during a put. Returns the keys that each cluster has executed, and the outcome. */
async function putAcrossSwitch({ isResponseLost, nextOffers }: Record<string, boolean>) {
  const executed = { first: [] as string[], next: [] as string[] };
  let cluster: keyof typeof executed = "first";
  using kv = connect("proxy:1", {
    token: "secret",
    discover: false,
    fetch: async (_, init) => {
      if (init.method !== "PUT") return Response.json({});
      const headers = new Headers(init.headers);
      const isMeant = (headers.get("x-kv-cluster") ?? cluster) === cluster;
      if (isMeant) executed[cluster].push(headers.get("idempotency-key") ?? "");
      if (cluster === "first" && executed.first.length === 2) {
        cluster = "next";
        throw new TypeError("lost");
      }
      const rejection = { field: "x-kv-cluster", outcome: "not_applied" };
      const response = isMeant ? written(1) : problem(421, "wrong_host", rejection);
      if (cluster === "first" || nextOffers) response.headers.set("x-kv-timed-keys", cluster);
      return response;
    },
  });
  await kv.put("k", "v");
  if (!isResponseLost) cluster = "next";
  const outcome = await kv.put("k", "v").then(
    () => "applied",
    (error) => error.outcome,
  );
  return { ...executed, outcome };
}

test("after a switch to an older cluster, a write succeeds with a plain key", () =>
  simulate({ nodes: 1, seeds: 1 }, async () => {
    const { next, outcome } = await putAcrossSwitch({ isResponseLost: false, nextOffers: false });
    assert.equal([outcome, next.map((key) => key.endsWith("~kvt"))], ["applied", [false]]);
  }));

test("a write that may have been executed keeps its timed key, and reaches only a cluster that offers such keys", () =>
  simulate({ nodes: 1, seeds: 1 }, async () => {
    const standby = await putAcrossSwitch({ isResponseLost: true, nextOffers: true });
    assert.equal([standby.outcome, standby.next], ["applied", standby.first.slice(1)]);
    const older = await putAcrossSwitch({ isResponseLost: true, nextOffers: false });
    assert.equal([older.outcome, older.next], ["unknown", []]);
  }));

test.run();
