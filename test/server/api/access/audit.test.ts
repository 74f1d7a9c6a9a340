/** What the audit log has of changes, by its scope. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Audit, type AuditEvent, type AuditScope } from "../../../../server/api/access/audit.ts";
import { systemRandom } from "../../../../node/process/system.ts";
import type { GateOptions } from "../../../../server/api/access/gate.ts";
import { masterTokenOf, newTokenText } from "../../../../server/api/access/token-text.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { asJson } from "../../asker.ts";
import { TestStore } from "../../test-store.ts";
import { appOf, gateOf } from "../../raw-http.ts";

/** A store that logs with this scope, and a token. */
async function scene(
  scope: AuditScope,
  rights: Rights = { write: ["app/"] },
  options: Partial<GateOptions> = {},
) {
  const store = new TestStore();
  const events: AuditEvent[] = [];
  const clock = { after: () => ({ cancel() {} }) };
  const audit = new Audit({ clock, scope, write: (event) => events.push(event) });
  const gate = gateOf(store, {}, { audit, ...options });
  const app = appOf(store, { gate });
  const made = await store.tokens.create({ name: "shop", rights });
  if (!made.ok) throw new Error(made.detail);
  const by = `shop(${made.token.id})`;
  const ask = async (method: string, path: string, { headers, ...more }: RequestInit = {}) => {
    const all = { ...(headers as object), authorization: `Bearer ${made.text}` };
    return app.request(`http://localhost${path}`, { method, headers: all, ...more });
  };
  /** The lines of this token after its first use, without its name. */
  const lines = (): string[] =>
    events.flatMap(({ action, outcome, fields: { by: who, ...fields } }) => {
      if (action === "token.use") return [];
      assert.is(who, by);
      return [`${action} ${outcome} ${JSON.stringify(fields)}`];
    });
  return { ask, lines, store, gate, text: made.text };
}

test("changes of keys are logged with the scope `all` only, and without values", async () => {
  for (const scope of ["admin", "all"] as const) {
    const { ask, lines } = await scene(scope);
    assert.is((await ask("PUT", "/v1/kv/app/1", { body: "hidden" })).status, 201);
    assert.is((await ask("GET", "/v1/kv/app/1")).status, 200);
    assert.is((await ask("GET", "/v1/kv?prefix=app/")).status, 200);
    const stale = { headers: { "If-Match": '"999"' }, body: "hidden" };
    assert.is((await ask("PUT", "/v1/kv/app/1", stale)).status, 412);
    assert.is((await ask("DELETE", "/v1/kv?prefix=app/")).status, 200);
    const expected = [
      'put ok {"key":"app/1","from":"unknown","revision":3}',
      'list ok {"prefix":"app/","from":"unknown"}',
      'put failed {"key":"app/1","from":"unknown"}',
      'deleteRange ok {"prefix":"app/","from":"unknown","revision":5}',
    ];
    assert.equal(lines(), scope === "all" ? expected : []);
  }
});

test("a node that has to ask for the newest tokens first logs the change too", async () => {
  const { ask, lines } = await scene("all", undefined, { isBehind: () => true });
  assert.is((await ask("PUT", "/v1/kv/app/1", { body: "hidden" })).status, 201);
  assert.equal(lines(), ['put ok {"key":"app/1","from":"unknown","revision":3}']);
});

test("a transaction has a line for each key that the executed side changes", async () => {
  const { ask, lines } = await scene("all");
  const put = (key: string) => ({ op: "put", key, value: "hidden" });
  const transaction = {
    if: [{ key: "app/0", exists: true }],
    then: [put("app/then")],
    else: [put("app/1"), { op: "get", key: "app/2" }, { op: "delete", key: "app/3" }],
  };
  assert.is((await ask("POST", "/v1/txn", asJson(transaction))).status, 200);
  assert.equal(lines(), [
    'transact ok {"key":"app/1","from":"unknown","revision":3}',
    'transact ok {"key":"app/3","from":"unknown","revision":3}',
  ]);
});

test("a revoked lease is logged, because its keys are deleted", async () => {
  const { ask, lines } = await scene("all");
  const granted = await ask("POST", "/v1/leases", asJson({ ttl: "1m" }));
  const { id } = (await granted.json()) as { id: number };
  assert.is((await ask("POST", `/v1/leases/${id}/keepalive`)).status, 200);
  assert.is((await ask("DELETE", `/v1/leases/${id}`)).status, 200);
  assert.equal(lines(), [`sessions.revokeLease ok {"lease":${id},"from":"unknown","revision":5}`]);
});

test("a change that may have happened is logged as unknown", async () => {
  const { ask, lines, store } = await scene("all");
  store.failure = { ok: false, code: "timeout", detail: "no answer", outcome: "unknown" };
  assert.is((await ask("PUT", "/v1/kv/app/1", { body: "hidden" })).status, 504);
  assert.equal(lines(), ['put unknown {"key":"app/1","from":"unknown"}']);
});

test("the text of a token that was sent in a wrong place is not logged", async () => {
  const { ask, lines } = await scene("all", { admin: true });
  const token = newTokenText((count) => systemRandom.bytes(count));
  for (const text of [token, masterTokenOf(new Uint8Array(32))]) {
    assert.is((await ask("DELETE", `/v1/tokens/${text}`)).status, 404);
    const named = asJson({ name: text, rights: { admin: true } });
    assert.is((await ask("POST", "/v1/tokens", named)).status, 400);
    assert.is((await ask("PUT", `/v1/kv/${text}`, { body: "hidden" })).status, 201);
    assert.not(lines().join().includes(text.slice(-20)));
  }
  assert.is(lines()[0], 'tokens.revoke failed {"from":"unknown","given":"[\\"kv_…\\"]"}');
});

test("each use of the shared secret's token is logged, and further uses are counted", async () => {
  const events: AuditEvent[] = [];
  const due: (() => void)[] = [];
  const clock = { after: (_ms: number, run: () => void) => (due.push(run), { cancel() {} }) };
  const audit = new Audit({ clock, scope: "admin", write: (event) => events.push(event) });
  const store = new TestStore();
  const master = masterTokenOf(new Uint8Array(32));
  const gate = gateOf(store, {}, { audit, masterTokens: () => [master] });
  const use = async (address: string): Promise<void> => {
    const headers = new Headers({ authorization: `Bearer ${master}` });
    const requester = { address, disconnectSignal: () => new AbortController().signal };
    assert.ok((await gate.admit({ method: "GET", headers }, "/v1/kv", requester)).ok);
  };
  await store.tokens.create({ name: "ops", rights: { admin: true } });
  for (const address of ["10.0.0.1", "10.0.0.1", "10.0.0.2", "10.0.0.1"]) await use(address);
  for (const run of due.splice(0)) run();
  await use("10.0.0.1");
  const by = "master-key(secret)";
  const used = (from: string) => ({ action: "token.use", outcome: "ok", fields: { by, from } });
  const more = { action: "more", outcome: "ok", fields: { by, from: "10.0.0.1", count: 2 } };
  assert.equal(events, [used("10.0.0.1"), used("10.0.0.2"), more, used("10.0.0.1")]);
});

test("repeated lists of tokens and of leases have one line each", async () => {
  const { ask, lines } = await scene("admin", { admin: true });
  for (const path of ["/v1/tokens", "/v1/leases", "/v1/tokens", "/v1/leases"])
    assert.is((await ask("GET", path)).status, 200);
  assert.is(lines().length, 2, lines().join("\n"));
});

test("the line of a listing of leases has the fields that released versions print", async () => {
  const { ask, lines } = await scene("admin", { admin: true });
  assert.is((await ask("GET", "/v1/leases?limit=5")).status, 200);
  const given = JSON.stringify([{ ok: true, prefix: "", after: null, limit: 5 }]);
  assert.is(lines().length, 1);
  assert.ok(lines()[0]?.endsWith(`"given":${JSON.stringify(given)}}`), lines()[0]);
});

test("the line of an uploaded backup has its size, and none of its data", async () => {
  const { ask, lines } = await scene("admin", { admin: true });
  await ask("PUT", "/v1/keyspaces/mail/backup?upload=u&offset=0", { body: "secret" });
  const given = JSON.stringify([{ upload: "u", offset: 0, bytes: 6 }]);
  assert.ok(lines()[0]?.endsWith(`"given":${JSON.stringify(given)}}`), lines()[0]);
});

test("concurrent requests with one token are each logged with their own address", async () => {
  const { gate, text, lines } = await scene("all");
  const head = { method: "PUT", headers: new Headers({ authorization: `Bearer ${text}` }) };
  const addresses = Array.from({ length: 200 }, (_, at) => `10.0.0.${at}`);
  await Promise.all(
    addresses.map(async (address) => {
      const requester = { address, disconnectSignal: () => new AbortController().signal };
      const admission = await gate.admit(head, "/", requester);
      assert.ok(admission.ok);
      await admission.port.store.put(`app/${address}`, new Uint8Array());
    }),
  );
  assert.is(lines().length, addresses.length);
  for (const line of lines()) assert.match(line, /"key":"app\/([\d.]+)","from":"\1"/);
});

test("listings of one prefix share a line, and a listing without values has no line", async () => {
  const { ask, lines } = await scene("all");
  for (const query of ["app/a&keys=true", "app/", "app/&limit=5"])
    assert.is((await ask("GET", `/v1/kv?prefix=${query}`)).status, 200);
  assert.equal(lines(), ['list ok {"prefix":"app/","from":"unknown"}']);
});

test("many listings hide neither a further listing nor a refusal", async () => {
  const { gate, text, lines } = await scene("all");
  const headers = new Headers({ authorization: `Bearer ${text}` });
  const admission = await gate.admit({ method: "GET", headers }, "/");
  assert.ok(admission.ok);
  for (let at = 0; at < 4_100; at++) await admission.port.store.list({ prefix: `app/${at}` });
  await admission.port.store.get("other");
  assert.match(String(lines()[4_100]), "get refused");
});

test("changes of indexes are logged, and a query with values as a listing of its prefix", async () => {
  const { ask, lines } = await scene("all", { admin: true });
  const named = "?prefix=app/&fields=a";
  await ask("PUT", `/v1/indexes${named}`);
  await ask("PUT", `/v1/indexes${named}`);
  await ask("GET", `/v1/indexes/rows${named}&equals=["hidden"]`);
  await ask("POST", "/v1/query?prefix=app/b", asJson({ where: { a: "hidden" } }));
  await ask("DELETE", `/v1/indexes${named}`);
  assert.equal(
    lines().map((line) => line.replace(/ \{.*app\/.*/, "")),
    ["indexes.create ok", "list ok", "list ok", "indexes.drop ok"],
  );
  assert.not.match(lines().join(), "hidden");
});

test.run();
