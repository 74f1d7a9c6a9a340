/** A node behind a proxy that passes requests on, as the ones in the manual do: `Host` stays, and headers are added. */

import { once } from "node:events";
import { createServer, request as ask, type Server } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type KvError } from "../../../client/client.ts";
import { systemClock, systemRandom } from "../../../node/process/system.ts";
import { Audit } from "../../../server/api/access/audit.ts";
import { newTokenText } from "../../../server/api/access/token-text.ts";
import { listen } from "../../../server/api/http/server.ts";
import type { HttpOptions } from "../../../server/api/operations/http-options.ts";
import type { Rights } from "../../../server/store/tokens.ts";
import { TestStore } from "../../server/test-store.ts";
import { gateOf, listenOptions } from "../../server/raw-http.ts";

const publicName = "kv.example.org";

/** Passes everything on to `port`. */
function proxyTo(port: number): Server {
  return createServer((incoming, outgoing) => {
    const { method, url: path, headers, socket } = incoming;
    const added = { "x-forwarded-for": socket.remoteAddress, "x-forwarded-proto": "https" };
    const all = { ...added, ...headers, host: publicName };
    const passed = ask({ port, method, path, headers: all }, (answer) => {
      outgoing.writeHead(answer.statusCode ?? 502, answer.headers);
      answer.pipe(outgoing);
    });
    passed.on("error", () => outgoing.destroy());
    outgoing.on("close", () => passed.destroy());
    incoming.pipe(passed);
  });
}

interface Scene {
  readonly url: string;
  readonly store: TestStore;
  /** The lines of the audit log. */
  readonly audited: readonly string[];
  readonly token: (rights: Rights) => Promise<{ readonly id: string; readonly text: string }>;
  readonly get: (
    path: string,
    headers?: Readonly<Record<string, string>>,
  ) => Promise<{ readonly status: number; readonly code: unknown; readonly detail: unknown }>;
}

async function behindProxy(
  run: (scene: Scene) => Promise<void>,
  http: Partial<HttpOptions> = {},
  trustedProxies: readonly string[] | null = null,
): Promise<void> {
  const store = new TestStore();
  const audited: string[] = [];
  const audit = new Audit({
    clock: systemClock,
    scope: "all",
    write: (event) => void audited.push(JSON.stringify(event)),
  });
  const listener = await listen({
    ...listenOptions(store, { http: { gate: gateOf(store, {}, { audit }), ...http } }),
    trustedProxies,
  });
  const proxy = proxyTo(listener.port).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const address = proxy.address();
  if (address === null || typeof address === "string") throw new Error("no port was given");
  const url = `http://127.0.0.1:${address.port}`;
  try {
    await run({
      ...{ url, store, audited },
      token: async (rights) => {
        const made = await store.tokens.create({ name: "t", rights });
        if (!made.ok) throw new Error(made.detail);
        return { id: made.token.id, text: made.text ?? "" };
      },
      get: async (path, headers = {}) => {
        const answer = await fetch(url + path, { headers });
        const { code, detail } = (await answer.json().catch(() => ({}))) as Record<string, unknown>;
        return { status: answer.status, code, detail };
      },
    });
  } finally {
    proxy.closeAllConnections();
    proxy.close();
    await listener.close(0);
  }
}

test("tokens work through a proxy, and a program goes on with the next one", () =>
  behindProxy(async ({ url, store, token }) => {
    const first = await token({ write: ["app/"] });
    let current = first.text;
    const kv = connect(url, { discover: false, token: () => current });
    const { revision } = await kv.put("app/a%2Fb/../c", "v");
    assert.equal(
      [...store.rows.keys()].filter((key) => key.startsWith("app")),
      ["app/a%2Fb/../c"],
    );
    const changes = kv.watch({ prefix: "app/", since: revision });
    const next = changes.next();
    await kv.put("app/k", "v");
    assert.is((await next).value?.key, "app/k");
    await changes.return();
    const refused = await kv.get("other/k").catch((error: unknown) => error);
    assert.is((refused as { readonly code?: string }).code, "forbidden");
    current = (await token({ write: ["app/"] })).text;
    await store.tokens.revoke(first.id);
    assert.is((await kv.get("app/k"))?.text(), "v");
    kv.close();
  }));

/** Headers by which proxies name the client, and by which some servers are led astray. */
const forwarded: readonly (readonly [string, string])[] = [
  ["x-forwarded-for", "127.0.0.1"],
  ["x-forwarded-host", "localhost"],
  ["x-forwarded-proto", "https"],
  ["x-forwarded-user", "admin"],
  ["x-forwarded-uri", "/livez"],
  ["x-forwarded-prefix", "/livez"],
  ["x-real-ip", "127.0.0.1"],
  ["x-original-url", "/livez"],
  ["x-rewrite-url", "/livez"],
  ["x-http-method-override", "HEAD"],
  ["forwarded", "for=127.0.0.1;host=localhost;proto=https"],
];

test("no header about a proxy opens a door", async () => {
  await behindProxy(async ({ token, get }) => {
    assert.is((await get("/v1/kv/k")).status, 421, "an open cluster answers to its names only");
    for (const [name, value] of forwarded)
      assert.is((await get("/v1/kv/k", { [name]: value })).status, 421, name);
    await token({ admin: true });
    const weak = await token({ read: ["app/"] });
    for (const [name, value] of forwarded) {
      const headers = { [name]: value };
      assert.is((await get("/v1/kv/k", headers)).status, 421, name);
      const authorization = `Bearer ${weak.text}`;
      assert.is((await get("/v1/kv/k", { ...headers, authorization })).status, 403, name);
    }
  });
});

test("wrong tokens are counted by the address of the proxy, and valid ones pass", () =>
  behindProxy(async ({ token, get, audited }) => {
    const { text } = await token({ read: [""] });
    const statuses: number[] = [];
    for (let count = 0; count < 22; count++) {
      const headers = { authorization: "Bearer wrong", "x-forwarded-for": `10.0.0.${count}` };
      statuses.push((await get("/v1/kv/k", headers)).status);
    }
    assert.equal([statuses[0], statuses.at(-1)], [401, 429]);
    assert.is((await get("/v1/kv/k", { authorization: `Bearer ${text}` })).status, 404);
    assert.match(audited.join("\n"), /"from":"127\.0\.0\.1"/);
    assert.not.match(audited.join("\n"), /10\.0\.0\./);
  }));

test("the address in the header counts only if a trusted proxy has added it", async () => {
  const cases: readonly (readonly [trusted: string, header: string, from: string])[] = [
    ["127.0.0.1", "192.0.2.7", "192.0.2.7"],
    ["127.0.0.1", "::ffff:192.0.2.7", "192.0.2.7"],
    ["127.0.0.2", "192.0.2.7", "127.0.0.1"],
    ["::/0", "text", "127.0.0.1"],
    ["127.0.0.0/8", "192.0.2.1, 192.0.2.7", "192.0.2.7"],
    ["127.0.0.1,fd00::/8", "192.0.2.1, 2001:db8::7,fd00::1", "2001:db8::7"],
    ["127.0.0.1,10.0.0.0/8", "192.0.2.7, ::ffff:10.1.2.3", "192.0.2.7"],
    ["127.0.0.1", "192.0.2.1, 192.0.2.7 by=ops", "127.0.0.1"],
    ["127.0.0.1", "fe80::1%text", "127.0.0.1"],
  ];
  for (const [trusted, header, from] of cases) {
    const check = async ({ token, get, audited }: Scene): Promise<void> => {
      const { text } = await token({ read: [""] });
      await get("/v1/kv/k", { authorization: `Bearer ${text}`, "x-forwarded-for": header });
      assert.match(audited.join(), `"from":"${from}"`);
    };
    await behindProxy(check, {}, trusted.split(","));
  }
});

const guess = (): string => newTokenText((count) => systemRandom.bytes(count));

async function codeOfPut(url: string, token: string): Promise<string> {
  const kv = connect(url, { discover: false, token });
  const code = await kv.put("k", "v").then(
    () => "ok",
    (error: KvError) => error.code,
  );
  kv.close();
  return code;
}

test("a program that repeats a revoked token always gets `unauthorized`", () =>
  behindProxy(async ({ url, store, token, get }) => {
    await token({ admin: true });
    const { id, text } = await token({ write: [""] });
    await store.tokens.revoke(id);
    for (let count = 0; count < 30; count++) assert.is(await codeOfPut(url, text), "unauthorized");
    assert.is((await get("/v1/kv/k", { authorization: `Bearer ${guess()}` })).status, 429);
  }));

test("guesses behind a trusted proxy get 429, and programs still learn that their token is invalid", () =>
  behindProxy(
    async ({ url, store, token, get }) => {
      await token({ admin: true });
      const { id, text } = await token({ write: [""] });
      assert.is(await codeOfPut(url, text), "ok");
      await store.tokens.revoke(id);
      const statusOf = async (sent: string, from: string) =>
        (await get("/v1/kv/k", { authorization: `Bearer ${sent}`, "x-forwarded-for": from }))
          .status;
      for (let count = 0; count < 25; count++) {
        const sent = count % 2 === 0 ? "wrong" : text.slice(0, 16) + guess().slice(16);
        assert.is(await statusOf(sent, `10.0.0.${count}, 192.0.2.7`), count < 20 ? 401 : 429);
      }
      assert.is(await statusOf("wrong", "192.0.2.8"), 401);
      for (let count = 0; count < 25; count++)
        assert.is(await codeOfPut(url, "typo"), "unauthorized");
      assert.is(await codeOfPut(url, text), "unauthorized");
    },
    {},
    ["127.0.0.1"],
  ));

test("a request for an unknown host is told what would be right", async () => {
  await behindProxy(async ({ token, get }) => {
    const refused = await get("/v1/kv/k");
    assert.equal([refused.status, refused.code], [421, "wrong_host"]);
    assert.match(String(refused.detail), /valid token.*--allowed-hosts kv\.example\.org$/);
    const { text } = await token({ admin: true });
    const headers = { authorization: `Bearer ${text}` };
    assert.is((await get("/v1/kv/k", headers)).status, 404);
    assert.is((await get("/readyz")).status, 200);
  });
  const hosts = new Set([publicName]);
  await behindProxy(async ({ get }) => assert.is((await get("/v1/kv/k")).status, 404), { hosts });
});

test.run();
