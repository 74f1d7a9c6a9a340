/** A request that is meant for another cluster is rejected, on every path and before it does anything. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { createDirect } from "../../../server/app/app.ts";
import { client } from "../asker.ts";
import { TestStore } from "../test-store.ts";
import { optionsOf } from "../raw-http.ts";

const ours = { clusterId: () => "ours" };
const meantFor = (cluster: string) => ({ headers: { "x-kv-cluster": cluster } });

test("a write for another cluster is rejected and not applied", async () => {
  const { ask, store } = client(ours);
  for (const [method, path] of [
    ["PUT", "/v1/kv/k"],
    ["DELETE", "/v1/kv?prefix=a"],
    ["POST", "/v1/txn"],
    ["POST", "/v1/locks/a"],
    ["POST", "/v1/transfer"],
  ] as const) {
    const { status, json } = await ask(method, path, meantFor("theirs"));
    assert.equal([status, json["code"], json["outcome"]], [421, "wrong_host", "not_applied"], path);
    assert.is(json["field"], "x-kv-cluster");
  }
  assert.is(store.writes, 0);
  assert.is((await ask("GET", "/v1/kv/k", meantFor("theirs"))).status, 421);
  assert.is((await ask("PUT", "/v1/kv/k", meantFor("ours"))).status, 201);
  assert.is((await ask("PUT", "/v1/kv/k")).status, 200);
});

test("a write that takes the short way for keys is rejected too", async () => {
  const store = new TestStore();
  const direct = createDirect(optionsOf(store, ours));
  const put = async (headers: Headers) => {
    const head = { method: "PUT", target: "/v1/kv/k", url: "http://localhost/v1/kv/k", headers };
    return direct(head, new Uint8Array(), { disconnectSignal: () => new AbortController().signal });
  };
  assert.is((await put(new Headers(meantFor("theirs").headers)))?.status, 421);
  assert.is(store.writes, 0);
  assert.is((await put(new Headers(meantFor("ours").headers)))?.status, 201);
});

test("a node whose cluster has not formed takes nothing that is meant for one", async () => {
  const { ask } = client({ clusterId: () => null });
  const { status, json } = await ask("PUT", "/v1/kv/k", meantFor("ours"));
  assert.equal([status, json["outcome"]], [421, "not_applied"]);
});

test("a page may send the header and read the refusal, and the status says that it is looked at", async () => {
  const { ask } = client(ours);
  const origin = "https://friend.example";
  const headers = { origin, "x-kv-cluster": "theirs" };
  const refused = await ask("PUT", "/v1/kv/k", { headers });
  assert.equal([refused.status, refused.headers.get("access-control-allow-origin")], [421, origin]);
  const asked = { origin, "access-control-request-method": "PUT" };
  const allowed = (await ask("OPTIONS", "/v1/kv/k", { headers: asked })).headers;
  assert.match(allowed.get("access-control-allow-headers") ?? "", "X-KV-Cluster");
  assert.is((await ask("GET", "/v1/status")).json["checksCluster"], true);
});

test.run();
