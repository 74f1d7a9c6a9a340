/**
 * The shortcut and the general way give equal responses, audit lines and counters. All requests of a run share one connection,
 * as behind a proxy, and are cut at random places.
 */

import { once } from "node:events";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { KeyShortcut } from "../../server/app/key-shortcut.ts";
import { askPort } from "../e2e/http.ts";
import { scenario, type Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { Random } from "../raft/random.ts";
import { RawConnection, statusOfText } from "../server/raw-http.ts";
import { freeCluster } from "./embedded-nodes.ts";
import { loneNode } from "./shards/backup-scene.ts";
import { recordKeyspace, settleMs, untilShardsSettle } from "./shards/keyspace-nodes.ts";

/** Counts the requests that take the shortcut, and can turn it off. */
function watchShortcut(scope: Scope) {
  const state = { isOn: true, taken: 0 };
  const take = Reflect.get(KeyShortcut.prototype, "take");
  KeyShortcut.prototype.take = function (...given) {
    const isTaken = state.isOn && take.apply(this, given);
    if (isTaken) state.taken++;
    return isTaken;
  };
  scope.onEnd(() => void (KeyShortcut.prototype.take = take));
  return state;
}

function requestOf(line: string, fields: readonly string[], body = ""): string {
  const length = line.startsWith("PUT") ? [`Content-Length: ${body.length}`] : [];
  return [`${line} HTTP/1.1`, "Host: localhost", ...fields, ...length, "", body].join("\r\n");
}

function isWhole(response: string): boolean {
  const end = response.indexOf("\r\n\r\n");
  return end > 0 && response.length === end + 4 + Number(/Length: (\d+)/.exec(response)?.[1] ?? 0);
}

async function startScene(scope: Scope, audit: "admin" | "all" = "admin") {
  const { server, kv, lines } = await loneNode(scope, {
    ...{ id: 1, cluster: (await freeCluster()).split(",")[0] ?? "", audit, logFormat: "json" },
    ...{ dataDir: scope.temporaryDirectory(), trustedProxies: ["127.0.0.1"] },
    allowedOrigins: ["https://friend.example"],
  });
  const port = server.http.listener?.port ?? 0;
  const connection = new RawConnection(port);
  connection.socket.setNoDelay();
  scope.onEnd(() => connection.close());
  return {
    ...{ server, kv, lines, port },
    async ask(request: string, cut = 0): Promise<string> {
      connection.received = "";
      connection.send(request.slice(0, cut));
      await new Promise(setImmediate);
      connection.send(request.slice(cut));
      while (!isWhole(connection.received)) await once(connection.socket, "data");
      return connection.received;
    },
    async token(name: string, rights: object) {
      const made = await server.store.tokens.create({ name, rights });
      const token = made.ok ? (made.text ?? "") : made.detail;
      return {
        id: made.ok ? made.token.id : "",
        text: token,
        field: `Authorization: Bearer ${token}`,
      };
    },
  };
}

const rareFields = [
  ...["Origin: https://friend.example", "Origin: https://other.example", "If-None-Match: *"],
  ...["Content-Type: text/html", "Content-Type: text/plain; x=\xe4", "Content-Type: ?"],
  ...["Content-Type: application/x-www-form-urlencoded", "Content-Type: multipart/form-data"],
  ...[`Content-Type: a/${"b".repeat(3_000)}`, "Content-Encoding: gzip", "Accept: application/json"],
  ...["X-KV-Cluster: other", "X-KV-Keyspace: 1", "X-KV-Keyspace: 9", "Idempotency-Key:"],
  ...["Sec-Fetch-Mode: navigate", "Accept: text/html", "Connection: keep-alive", "X-KV-Tttl: 1"],
];
const prefixes = ["", "", "", "/keyspaces/one", "/keyspaces/two"];
const rarePrefixes = ["/keyspaces/default", "/keyspaces/none", "/keyspaces/two/shards/1"];
const rareKeys = ["app/%C3%A4", 'app/"', "app/\\", "app//a", "app/../a", "app/a?level=local", ""];

function drawRequest(random: Random, tokens: readonly string[]): string {
  const mostly = <T>(usual: T[], rare: T[]): T => random.pick(random.below(8) > 0 ? usual : rare);
  const method = mostly(["GET", "PUT"], ["GET", "DELETE"]);
  const key = mostly(["app/a", "app/b/c", "other"], [...rareKeys, "k".repeat(5_000)]);
  const fields = [`X-Forwarded-For: 192.0.2.${random.below(250)}`];
  if (tokens.length > 0 && random.below(20) > 0) fields.push(random.pick(tokens));
  if (random.below(4) === 0) fields.push(random.pick(rareFields));
  if (random.below(4) === 0) fields.push(`Idempotency-Key: "${random.below(200)}"`);
  const body = method === "PUT" ? "\xff".repeat(mostly([0, 9, 10], [4_096, 4_097, 70_000])) : "";
  return requestOf(`${method} ${mostly(prefixes, rarePrefixes)}/v1/kv/${key}`, fields, body);
}

const revisionText = /(ETag: "|[Rr]evision"?:? ?)(\d+)/g;

/**
 * Two nodes differ in their ids, their clocks and their own entries. So a revision becomes the rank of its write. A missing key
 * has the revision of the data, which an own entry raises at any moment. It gets the rank of the last write in its shard.
 */
function comparable(texts: readonly string[]): string[] {
  const found = texts.filter((text) => statusOfText(text) !== 404).join("\n");
  const writes = [...new Set([...found.matchAll(revisionText)].map((match) => Number(match[2])))];
  const rankOf = (_: string, name: string, revision: string) => {
    // The revisions of different shards are far apart.
    const earlier = writes.filter((each) => each <= +revision && each > +revision - 10_000);
    return `${name}#${writes.indexOf(Math.max(...earlier))}`;
  };
  return texts.map((text) =>
    text
      .replace(revisionText, rankOf)
      .replace(/Length: \d+(?=[^]*\r\n\r\n\{)/, "Length: N")
      .replace(/Date: .* GMT|Age: \d+|"time":"[^"]*"|\b[0-9a-f]{12,}\b/g, "_"),
  );
}

async function run(scope: Scope, seed: number, entryAt: number, audit?: "admin" | "all") {
  const scene = await startScene(scope, audit);
  await recordKeyspace(scene.server, { name: "one", on: [1], startIndex: 2 ** 31 - 20 });
  await recordKeyspace(scene.server, { name: "two", on: [[1], [1]] });
  await untilShardsSettle(scene.server);
  for (const name of ["one", "two"]) await scene.kv.keyspace(name).count({ prefix: "" });
  const admin = audit && (await scene.token("admin", { admin: true }));
  const tokens = admin ? [admin.field, admin.field] : [];
  for (const action of admin ? ["read", "write"] : [])
    tokens.push((await scene.token(action, { [action]: ["app/"] })).field);
  const random = new Random(seed);
  const [responses, firstLine] = [[] as string[], scene.lines.length];
  for (let count = 0; count < 250; count++) {
    const request = drawRequest(random, tokens);
    // An entry that no response names, in different places for the two runs.
    if (count % 50 === entryAt) await scene.server.store.delete("missing");
    for (let times = random.pick([1, 1, 2]); times > 0; times--)
      responses.push(await scene.ask(request, random.below(2) * random.below(request.length)));
  }
  const headers = admin ? { authorization: `Bearer ${admin.text}` } : {};
  const { text } = await askPort(scene.port, "GET", "/metrics", { headers });
  const counters = text
    .split("\n")
    .filter((line) => /^kv_http_request\w+_(total|count)\b/.test(line));
  // The lines of rejections are limited by time.
  const audited = scene.lines.slice(firstLine).filter((line) => /"audit".* ok"/.test(line));
  assert.is(audited.length > 0, audit !== undefined);
  assert.ok(counters.length > 5);
  return [...comparable([...responses, ...audited]), ...counters];
}

for (const [seed, audit] of ([undefined, "admin", "all"] as const).entries()) {
  scenario(
    `both ways agree ${audit ? `with tokens and --audit ${audit}` : "without tokens"}`,
    async (scope) => {
      const shortcut = watchShortcut(scope);
      const short = await run(scope, seed + 1, 3, audit);
      assert.ok(shortcut.taken > 20, `${shortcut.taken} requests took the shortcut`);
      shortcut.isOn = false;
      const general = await run(scope, seed + 1, 20, audit);
      for (const [at, text] of general.entries()) assert.equal(short[at], text);
      assert.is(short.length, general.length);
    },
  );
}

scenario(
  "the first token, a wrong secret and a revocation take effect at the next request",
  async (scope) => {
    const [shortcut, scene] = [watchShortcut(scope), await startScene(scope)];
    const statuses = async (...fields: string[]) => [
      statusOfText(await scene.ask(requestOf("PUT /v1/kv/k", fields, "v"))),
      statusOfText(await scene.ask(requestOf("GET /v1/kv/k", fields))),
    ];
    const untilShort = (...fields: string[]) =>
      until("a put and a get take the shortcut", settleMs, async () => {
        shortcut.taken = 0;
        return (await statuses(...fields)).join() === "200,200" && shortcut.taken === 2;
      });
    await untilShort();
    await scene.token("admin", { admin: true });
    assert.equal(await statuses(), [401, 401]);
    const { id, field } = await scene.token("app", { read: [""], write: [""] });
    await untilShort(field);
    assert.equal(await statuses(`${field.slice(0, -9)}AAAAAAAAA`), [401, 401]);
    await scene.server.store.tokens.revoke(id);
    assert.equal(await statuses(field), [401, 401]);
  },
);

scenario("a duplicate names its holder only to a token that may read it", async (scope) => {
  const [shortcut, scene] = [watchShortcut(scope), await startScene(scope)];
  const { store } = scene.server;
  const byEmail = { prefix: "user/", fields: ["email"], flat: false, unique: true };
  await store.put("user/secret", Buffer.from('{"email":1}'));
  await store.ports.indexes.create(byEmail);
  await until(
    "the index is ready",
    settleMs,
    async () => (await store.ports.indexes.count({ ...byEmail, equals: [] }, {})).ok,
  );
  await scene.token("admin", { admin: true });
  for (const prefix of ["user/", "user/7"]) {
    const { field } = await scene.token("app", { write: [prefix] });
    const text = await until("the put takes the shortcut", settleMs, async () => {
      shortcut.taken = 0;
      const response = await scene.ask(requestOf("PUT /v1/kv/user/7", [field], '{"email":1}'));
      return shortcut.taken === 1 && response;
    });
    assert.equal([statusOfText(text), text.includes("user/secret")], [409, prefix === "user/"]);
  }
});

test.run();
