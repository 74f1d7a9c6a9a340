/** What requests with tokens get, asked over the routes. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock } from "../../../../node/process/system.ts";
import { notValid } from "../../../../server/api/access/refusals.ts";
import { Gate } from "../../../../server/api/access/gate.ts";
import { TokenTable } from "../../../../server/api/access/token-table.ts";
import { badRequest, staleFailure } from "../../../../server/store/failure.ts";
import type { ObjectPort } from "../../../../server/domains/objects/store/object-port.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { asJson, client, type Answered } from "../../asker.ts";
import { gateOf } from "../../raw-http.ts";

type Ask = (method: string, path: string, more?: RequestInit) => Promise<Answered>;

function scene() {
  const { ask, store } = client({ clusterId: () => "c1" });
  const token = async (name: string, rights: Rights, ttlMs?: number) => {
    const made = await store.tokens.create({ name, rights, ...(ttlMs ? { ttlMs } : {}) });
    if (!made.ok) throw new Error(made.detail);
    const { text } = made;
    const asked: Ask = (method, path, { headers = {}, ...more } = {}) => {
      const all = { authorization: `Bearer ${text}`, ...(headers as Record<string, string>) };
      return ask(method, path, { ...more, headers: all });
    };
    return { ask: asked, id: made.token.id, text: text ?? "" };
  };
  return { ask, store, token };
}

test("without tokens every request is let in, whatever its Authorization says", async () => {
  const { ask } = scene();
  const headers = { authorization: "Basic cHJveHk6cHJveHk=" };
  assert.is((await ask("PUT", "/v1/kv/k", { headers, body: "v" })).status, 201);
  assert.equal((await ask("GET", "/v1/tokens/self")).json, { token: null });
});

test("the first token closes the store, and the last one that is revoked opens it again", async () => {
  const { ask, token } = scene();
  const ops = await token("ops", { admin: true });
  const refused = await ask("GET", "/v1/kv/k");
  assert.equal([refused.status, refused.json["code"]], [401, "unauthorized"]);
  assert.match(String(refused.json["detail"]), /Authorization: Bearer/);
  const written = await ask("PUT", "/v1/kv/k", { body: "v" });
  assert.equal([written.status, written.json["outcome"]], [401, "not_applied"]);
  assert.is((await ops.ask("DELETE", `/v1/tokens/${ops.id}`)).status, 200);
  assert.is((await ask("GET", "/v1/kv/k")).status, 404);
});

test("an unknown, a revoked and an expired token get one answer", async () => {
  const { ask, store, token } = scene();
  await token("ops", { admin: true });
  const revoked = await token("a", { read: [""] });
  const expired = await token("b", { read: [""] }, 1_000);
  assert.is((await expired.ask("GET", "/v1/kv/k")).status, 404);
  await store.tokens.revoke(revoked.id);
  store.timeMs = 5_000;
  store.expire();
  const headers = { authorization: `Bearer kv_${"0".repeat(12)}_${"A".repeat(43)}` };
  const unknown = await ask("GET", "/v1/kv/k", { headers });
  for (const other of [revoked, expired]) {
    const { status, json } = await other.ask("GET", "/v1/kv/k");
    assert.equal([status, json], [401, unknown.json]);
  }
});

test("a token in a URL that no header could have is not valid", async () => {
  const { ask, token } = scene();
  await token("ops", { admin: true });
  for (const text of ["a%0Ab", "%E2%82%AC", "%00"]) {
    assert.is((await ask("GET", `/v1/watch?token=${text}`)).status, 401, text);
  }
});

test("a refusal names the missing right", async () => {
  const { token } = scene();
  const shop = await token("shop", { write: ["app/"], read: ["public/"] });
  assert.is((await shop.ask("PUT", "/v1/kv/app/1", { body: "v" })).status, 201);
  assert.is((await shop.ask("GET", "/v1/kv/public/1")).status, 404);
  const { status, json } = await shop.ask("PUT", "/v1/kv/billing/7", { body: "v" });
  assert.equal([status, json["code"], json["outcome"]], [403, "forbidden", "not_applied"]);
  assert.match(
    String(json["detail"]),
    /^token "shop" may not write "billing\/7"; it needs `write`/,
  );
  assert.is((await shop.ask("PUT", "/v1/kv/public/1", { body: "v" })).status, 403);
  for (const path of [
    "/v1/kv",
    "/v1/kv?prefix=ap",
    "/v1/kv?start=app/&end=b",
    "/v1/kv?count=true",
  ]) {
    assert.is((await shop.ask("GET", path)).status, 403, path);
  }
  assert.is((await shop.ask("GET", "/v1/kv?prefix=app/")).status, 200);
});

test("a transaction is refused for one foreign key on either side, and in its conditions", async () => {
  const { token } = scene();
  const shop = await token("shop", { write: ["app/"] });
  const own = { op: "put", key: "app/1", value: "v" };
  const run = async (json: object) => (await shop.ask("POST", "/v1/txn", asJson(json))).status;
  assert.is(await run({ if: [{ key: "app/2", exists: false }], then: [own] }), 200);
  assert.is(await run({ then: [own, { op: "get", key: "x" }] }), 403);
  assert.is(await run({ then: [own], else: [{ op: "delete", key: "x" }] }), 403);
  assert.is(await run({ if: [{ key: "x", exists: true }], then: [own] }), 403);
  assert.is(await run({ if: [{ lock: "x", token: 0 }], then: [own] }), 403);
  assert.is(await run({ if: [{ lock: "app/x", token: 0 }], then: [own] }), 200);
  assert.is(await run({ then: [{ op: "deleteRange", all: true }] }), 403);
});

test("a lease exists only for the name that made it, and for admins", async () => {
  const { token } = scene();
  const ops = await token("ops", { admin: true });
  const shop = await token("shop", { write: ["app/"] });
  const second = await token("shop", { write: ["app/"] });
  const other = await token("other", { write: ["app/"] });
  const granted = await shop.ask("POST", "/v1/leases", asJson({ ttl: "1m" }));
  const lease = `/v1/leases/${String(granted.json["id"])}`;
  const isKept = async (who: { ask: Ask }, path = lease) =>
    (await who.ask("POST", `${path}/keepalive`)).status === 200;
  assert.equal([await isKept(shop), await isKept(second), await isKept(ops)], [true, true, true]);
  assert.is((await other.ask("POST", `${lease}/keepalive`)).status, 404);
  assert.is((await other.ask("GET", lease)).status, 404);
  assert.is((await other.ask("DELETE", lease)).status, 404);
  const attach = `/v1/kv/app/a?lease=${String(granted.json["id"])}`;
  assert.is((await other.ask("PUT", attach, { body: "v" })).status, 404);
  const put = { op: "put", key: "app/b", value: "v", lease: granted.json["id"] };
  assert.is((await other.ask("POST", "/v1/txn", asJson({ then: [put] }))).status, 404);
  assert.is((await shop.ask("PUT", attach, { body: "v" })).status, 201);
  assert.equal((await second.ask("DELETE", lease)).json["deleted"], 1);
});

test("a put that keeps the deadline leaves the lease of another name, as append does", async () => {
  const { token } = scene();
  await token("ops", { admin: true });
  const shop = await token("shop", { write: ["app/"] });
  const other = await token("other", { write: ["app/"] });
  const reader = await token("reader", { read: ["app/"] });
  const id = String((await shop.ask("POST", "/v1/leases", asJson({ ttl: "1m" }))).json["id"]);
  await shop.ask("PUT", `/v1/kv/app/a?lease=${id}`, { body: "v" });
  assert.is((await other.ask("POST", "/v1/kv/app/a?op=append&value=w")).status, 200);
  assert.is((await other.ask("PUT", "/v1/kv/app/a?ttl=keep", { body: "x" })).status, 200);
  assert.is((await reader.ask("POST", "/v1/kv/app/a?op=touch&ttl=none")).status, 403);
  assert.is((await shop.ask("DELETE", `/v1/leases/${id}`)).json["deleted"], 1);
});

test("no token lasts longer because its lease is kept alive", async () => {
  const { token } = scene();
  const ops = await token("ops", { admin: true });
  const guest = await token("guest", { admin: true }, 60_000);
  const { json } = await guest.ask("GET", "/v1/leases");
  const leases = json["leases"] as { readonly id: number; readonly accessToken?: string }[];
  const id = leases.find(({ accessToken }) => accessToken === guest.id)?.id;
  assert.type(id, "number");
  for (const { ask } of [guest, ops]) {
    const kept = await ask("POST", `/v1/leases/${String(id)}/keepalive`);
    assert.equal([kept.status, kept.json["outcome"]], [403, "not_applied"]);
  }
});

test("the lease of a lock belongs to its holder, and goes with the lock", async () => {
  const { token, store } = scene();
  const shop = await token("shop", { write: ["app/"] });
  const other = await token("other", { write: ["app/"] });
  const held = await shop.ask("POST", "/v1/locks/app/l", asJson({ ttl: "1m" }));
  assert.is(held.status, 200);
  const lease = `/v1/leases/${String(held.json["lease"])}`;
  assert.is((await other.ask("DELETE", lease)).status, 404);
  assert.is((await shop.ask("POST", `${lease}/keepalive`)).status, 200);
  const rows = store.rows.size;
  assert.is((await other.ask("POST", "/v1/locks/app/l", asJson({ ttl: "1m" }))).status, 409);
  assert.is(store.rows.size, rows, "a client that did not get the lock has no lease");
  const release = `/v1/locks/app/l?token=${String(held.json["token"])}`;
  assert.is((await shop.ask("DELETE", release)).status, 200);
  assert.is((await shop.ask("GET", lease)).status, 404);
  assert.is((await other.ask("POST", "/v1/locks/app/l", asJson({ ttl: "1m" }))).status, 200);
});

test("a lock of another name is not released, because its lease may have foreign keys", async () => {
  const { token } = scene();
  const ops = await token("ops", { admin: true });
  const holder = await token("holder", { write: ["app/", "billing/"] });
  const other = await token("other", { write: ["app/"] });
  const take = async (ttl: object) => {
    const { json } = await holder.ask("POST", "/v1/locks/app/l", asJson(ttl));
    return {
      lease: String(json["lease"]),
      release: `/v1/locks/app/l?token=${String(json["token"])}`,
    };
  };
  const { lease, release } = await take({ ttl: "1m" });
  await holder.ask("PUT", `/v1/kv/billing/7?lease=${lease}`, { body: "v" });
  const refused = await other.ask("DELETE", release);
  assert.equal([refused.status, refused.json["outcome"]], [403, "not_applied"]);
  assert.is((await holder.ask("GET", "/v1/kv/billing/7")).status, 200);
  assert.is((await ops.ask("DELETE", release)).status, 200);
  assert.is((await holder.ask("GET", "/v1/kv/billing/7")).status, 404);
  // The place of a lease that was granted before goes alone.
  const { json } = await holder.ask("POST", "/v1/leases", asJson({ ttl: "1m" }));
  const second = await take({ lease: json["id"] });
  assert.is((await other.ask("DELETE", second.release)).status, 200);
  assert.is((await holder.ask("GET", `/v1/leases/${second.lease}`)).status, 200);
});

test("an idempotency key belongs to the name of the token", async () => {
  const { token } = scene();
  const shop = await token("shop", { write: [""] });
  const second = await token("shop", { write: [""] });
  const other = await token("other", { write: [""] });
  const add = async ({ ask }: { ask: Ask }) => {
    const headers = { "idempotency-key": "one" };
    return (await ask("POST", "/v1/kv/n?op=incr", { headers })).json["value"];
  };
  assert.equal([await add(shop), await add(second), await add(other)], [1, 1, 2]);
});

test("a token that may not write leaves nothing behind", async () => {
  const { token } = scene();
  const shop = await token("shop", { write: [""] });
  const page = await token("page", { read: [""] });
  const monitor = await token("monitor", { monitor: true });
  assert.is((await monitor.ask("POST", "/v1/txn", asJson({}))).status, 403);
  assert.is((await page.ask("POST", "/v1/txn", asJson({}))).status, 403);
  assert.is((await shop.ask("POST", "/v1/txn", asJson({}))).status, 200);
  // A remembered request would push out those of others, and would have the first answer again.
  const json = asJson({ then: [{ op: "get", key: "n" }] });
  const headers = { ...json.headers, "idempotency-key": "one" };
  const read = async ({ ask }: { ask: Ask }) =>
    (await ask("POST", "/v1/txn", { ...json, headers })).text.includes('"value":"2"');
  await shop.ask("PUT", "/v1/kv/n", { body: "1" });
  assert.equal([await read(shop), await read(page)], [false, false]);
  await shop.ask("PUT", "/v1/kv/n", { body: "2" });
  assert.equal([await read(shop), await read(page)], [false, true]);
});

test("an idempotency key of a call of an object belongs to the name of the token too", async () => {
  const { store, token } = scene();
  const results = new Map<string, string>();
  const objects: ObjectPort = {
    call: async ({ idempotencyKey = "", args }) => {
      if (!results.has(idempotencyKey)) results.set(idempotencyKey, String(args[0]));
      return { ok: true, result: results.get(idempotencyKey) ?? "", revision: 1 };
    },
  };
  const gate = gateOf(store, {}, { objects });
  const call = async ({ text }: { text: string }, value: string): Promise<string> => {
    const headers = new Headers({ authorization: `Bearer ${text}` });
    const admission = await gate.admit({ method: "POST", headers }, "/v1/objects/cart/1/add");
    if (!admission.ok) throw new Error(admission.detail);
    const about = { kind: "cart", id: "1", method: "add", idempotencyKey: "one" };
    const answer = await admission.port.objects.call({ ...about, args: [value] });
    return answer.ok ? answer.result : answer.code;
  };
  const shop = await token("shop", { write: [""] });
  const second = await token("shop", { write: [""] });
  const other = await token("other", { write: [""] });
  const seen = [await call(shop, "a"), await call(second, "b"), await call(other, "c")];
  assert.equal(seen, ["a", "a", "c"]);
});

test("a watch ends with its token, and says why", async () => {
  const { store, token } = scene();
  const ops = await token("ops", { admin: true });
  const page = await token("page", { watch: ["news/"] });
  const gate = gateOf(store);
  const headers = new Headers({ authorization: `Bearer ${page.text}` });
  const admission = await gate.admit({ method: "GET", headers }, "/v1/watch");
  assert.ok(admission.ok);
  const watch = admission.ok ? await admission.port.store.watch({ prefix: "news/" }) : null;
  assert.ok(watch?.ok);
  const events: string[] = [];
  const read = (async () => {
    if (!watch?.ok) return;
    for await (const batch of watch.batches) {
      for (const event of batch)
        events.push(event.type === "over" ? event.failure.code : event.type);
      if (events.length === 1) await ops.ask("PUT", "/v1/kv/news/1", { body: "v" });
      if (events.length === 2) await ops.ask("DELETE", `/v1/tokens/${page.id}`);
    }
  })();
  await read;
  assert.equal(events, ["progress", "put", "unauthorized"]);
});

test("a token in a URL is accepted for watching, if it can do nothing else and ends soon", async () => {
  const { ask, store, token } = scene();
  store.timeMs = systemClock.wallMs();
  const day = 86_400_000;
  const page = await token("page", { watch: ["news/"] }, day / 2);
  const long = await token("long", { watch: ["news/"] }, 2 * day);
  const strong = await token("strong", { read: ["news/"] }, day / 2);
  const watch = async (text: string, path = "/v1/watch?prefix=news/&since=999&") =>
    (await ask("GET", `${path}token=${text}`)).status;
  assert.is(await watch(page.text), 400, "the gate has let it in, and there is no such revision");
  assert.is(await watch(long.text), 401);
  assert.is(await watch(strong.text), 401);
  assert.is(await watch(`%20${strong.text}+`), 401, "spaces around a token do not hide its rights");
  assert.is(await watch(page.text, "/v1/kv?prefix=news/&"), 401);
  assert.is(await watch("", "/v1/watch?"), 401);
});

test("no message repeats a token that is in a wrong place", async () => {
  const { ask } = scene();
  const text = `kv_${"0".repeat(12)}_${"A".repeat(43)}`;
  const json = asJson({ [text]: 1 });
  for (const answer of [
    await ask("GET", `/v1/kv/a?${text}`),
    await ask("GET", `/v1/kv/a?TOKEN=${text}`),
    await ask("GET", `/v1/kv/a?level=${text}`),
    await ask("GET", `/v1/log?${text}=1`),
    await ask("POST", "/v1/transfer", json),
    await ask("POST", "/v1/leases", json),
  ]) {
    assert.is(answer.status, 400, answer.text);
    assert.not.match(answer.text, /kv_0/);
  }
  for (const answer of [
    await ask("DELETE", `/v1/tokens/${text}`),
    await ask("POST", `/v1/objects/${text}/a/b`),
    await ask("GET", "/v1/status", { headers: { host: text } }),
    await ask("POST", "/v1/txn", { ...json, body: text }),
    await ask("POST", "/v2/watch", { headers: { host: text } }),
  ]) {
    assert.ok(answer.status >= 400, answer.text);
    assert.not.match(answer.text, /AAAA/);
  }
  const { json: problem } = await ask("GET", `/v1/kv/a?TOKEN=${text}`);
  assert.match(String(problem["detail"]), /there is no parameter `TOKEN` here/);
});

test("a request with a valid token may name any host; others may not", async () => {
  const { ask, token } = scene();
  const shop = await token("shop", { read: [""] });
  const headers = { host: "kv.example.org" };
  assert.is((await shop.ask("GET", "/v1/kv/k", { headers })).status, 404);
  assert.is((await ask("GET", "/v1/kv/k", { headers })).status, 421);
});

test("without a token the status names only the node and its cluster, for clients that look for it", async () => {
  const { ask, token } = scene();
  await token("ops", { admin: true });
  const { status, json } = await ask("GET", "/v1/status");
  assert.is(status, 401);
  assert.equal([json["nodeId"], json["clusterId"], json["checksCluster"]], [1, "c1", true]);
  assert.is(json["members"], undefined);
});

test("after a start without a leader, a standby can be promoted, and other changes wait", async () => {
  const { store, token } = scene();
  const detail = "there is no leader";
  store.failure = { ok: false, code: "no_leader", detail };
  const admission = await gateOf(store).admit({ method: "POST", headers: new Headers() }, "/");
  if (!admission.ok) throw new Error(admission.detail);
  const { operations } = admission.port;
  const codeOf = (answer: { ok: boolean; code?: string }) => answer.code;
  assert.is(codeOf(await operations.backup([])), "no_leader");
  assert.is(codeOf(await operations.promote(false)), "conflict", "this one is no standby");
  assert.is(codeOf(await operations.changeStandby({ kind: "resume" })), "conflict");
  store.failure = null;
  await token("ops", { admin: true });
  assert.is(codeOf(await operations.promote(false)), "unauthorized");
});

test("the local backup of a standby has the rules of a local read", async () => {
  const { store, token } = scene();
  const doubt = () => staleFailure("the token may be revoked");
  const codeOf = async (isStandby: boolean, headers = new Headers()) => {
    const backup = async () => badRequest("the gate has passed the request");
    const gate = gateOf(store, { backup }, { doubt, isStandby: () => isStandby });
    const admission = await gate.admit({ method: "GET", headers }, "/");
    if (!admission.ok) throw new Error(admission.detail);
    const answer = await admission.port.operations.backup([], { isLocal: true });
    return answer.ok || answer.code;
  };
  store.failure = { ok: false, code: "no_leader", detail: "there is no leader" };
  assert.equal([await codeOf(true), await codeOf(false)], ["bad_request", "no_leader"]);
  store.failure = null;
  const { text } = await token("ops", { admin: true });
  assert.is(await codeOf(true, new Headers({ authorization: `Bearer ${text}` })), "stale");
});

test("a new member that still copies the state shows nothing of it without a token", async () => {
  const { store, token } = scene();
  await store.put("k", new Uint8Array([1]));
  const table = new TokenTable();
  await token("ops", { admin: true });
  const get = store.get.bind(store);
  for (const [before, after] of [
    [false, false],
    [false, true],
    [true, true],
  ]) {
    // The entries with the data have arrived, and the one with the token has not.
    let hasLeader = before === true;
    // A read can wait for a revision, and the node finds its leader meanwhile.
    store.get = (key, options) => {
      hasLeader = after === true;
      return get(key, options);
    };
    const gate = new Gate({
      ...{ table, clock: systemClock, mayRefresh: () => hasLeader },
      open: {
        ...store.ports,
        store,
        operations: {} as never,
        lists: {} as never,
        keyspaces: {} as never,
      },
      storeOf: (known) => store.ownedBy(known, notValid),
      refresh: async () => {
        for (const [key, row] of store.rows) table.changed({ key, row });
        return null;
      },
    });
    const admission = await gate.admit({ method: "GET", headers: new Headers() }, "/v1/kv/k");
    const answer = admission.ok
      ? await admission.port.store.get("k", { level: "local" })
      : admission;
    assert.is(answer.ok ? "shown" : answer.code, after === true ? "unauthorized" : "shown");
  }
});

test("the log names the members to tokens that may see them, or follow the cluster", async () => {
  const { token } = scene();
  const cases: readonly (readonly [Rights, boolean])[] = [
    [{ monitor: true }, true],
    [{ read: [""] }, true],
    [{ admin: true }, true],
    [{ write: ["app/"] }, false],
    [{ watch: [""] }, false],
  ];
  for (const [rights, isShown] of cases) {
    const { ask } = await token("t", rights);
    const { status, json } = await ask("GET", "/v1/log");
    assert.equal([status, "members" in json], [200, isShown], JSON.stringify(rights));
  }
});

test("a node that starts without its tokens shows its metrics as the other members do", async () => {
  for (const othersAsk of [false, true]) {
    const { store } = scene();
    // The copy of the state has not arrived.
    store.failure = { ok: false, code: "no_leader", detail: "" };
    const gate = gateOf(store, {}, { othersAskForTokens: async () => othersAsk });
    const admission = await gate.admit({ method: "GET", headers: new Headers() }, "/metrics");
    if (!admission.ok) throw new Error(admission.detail);
    const { operations } = admission.port;
    for (const answer of [operations.metrics(), operations.nodes(), operations.source(false)]) {
      const { ok, ...rest } = await answer;
      assert.is(ok ? "shown" : "code" in rest && rest.code, othersAsk ? "unauthorized" : "shown");
    }
    const headers = new Headers({ authorization: `Bearer kv_${"0".repeat(12)}_${"A".repeat(43)}` });
    const late = await gate.admit({ method: "GET", headers }, "/metrics");
    assert.is(late.ok ? "open" : late.code, othersAsk ? "no_leader" : "open", "it may be valid");
  }
});

test("a token is made once, with its text in no other answer", async () => {
  const { ask } = scene();
  const body = { name: "ops", rights: { admin: true }, ttl: "1h" };
  const keyed = {
    ...asJson(body),
    headers: { "content-type": "application/json", "idempotency-key": "k" },
  };
  assert.is((await ask("POST", "/v1/tokens", keyed)).json["field"], "idempotency-key");
  const { status, json } = await ask("POST", "/v1/tokens", asJson(body));
  assert.is(status, 201);
  const text = String(json["token"]);
  assert.match(text, new RegExp(`^kv_${String(json["id"])}_`));
  assert.equal([json["name"], json["rights"], json["waitingFor"]], ["ops", { admin: true }, []]);
  const headers = { authorization: `Bearer ${text}` };
  const listed = await ask("GET", "/v1/tokens", { headers });
  assert.ok(!listed.text.includes(text.slice(16)));
  const self = (await ask("GET", "/v1/tokens/self", { headers })).json["token"];
  assert.is((self as { id: string }).id, json["id"]);
  for (const wrong of [
    { ...body, name: "Ops" },
    { ...body, rights: {} },
    { ...body, id: "1" },
  ]) {
    const more = asJson(wrong) as { headers: object };
    const answer = await ask("POST", "/v1/tokens", {
      ...more,
      headers: { ...more.headers, ...headers },
    });
    assert.is(answer.status, 400, answer.text);
  }
});

test.run();
