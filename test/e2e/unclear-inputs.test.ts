/** An empty or misspelled input never means "everything" or "the default". Each refusal has its healthy case beside it. */

import { createServer } from "node:http";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { keyvStore } from "../../client/adapters/keyv.ts";
import { connect, text, type Client } from "../../client/client.ts";
import { kvErrorOf } from "../client/errors.ts";
import { Cluster } from "./cluster.ts";
import { scenario, shared, type Scope } from "./scope.ts";
import { scripts } from "./shell-scripts.ts";

const cluster = shared((scope) => Cluster.start(scope, { size: 1 }));
const address = (): string => `127.0.0.1:${cluster().node(1).httpPort}`;

/** The node has only the key `old`. */
async function scene(scope: Scope) {
  const kv = connect(address());
  scope.onEnd(() => kv.close());
  await kv.deleteRange({ all: true });
  await kv.put("old", "1");
  const run = scripts(scope, address());
  const refuses = async (script: string, says: RegExp): Promise<void> => {
    const { code, err } = await run(script);
    assert.is(code, 2, `${script}: ${err}`);
    assert.match(err, says);
    assert.equal(await kv.keys().toArray(), ["old"], script);
  };
  return { kv, run, refuses };
}

async function send(request: string, body?: string, headers: object = {}): Promise<number> {
  const [method = "", path] = request.split(" ");
  const response = await fetch(`http://${address()}${path}`, {
    method,
    headers: { "Content-Type": "application/json", ...headers },
    body: body ?? null,
  });
  await response.arrayBuffer();
  return response.status;
}

const deletion = (bounds: object): string =>
  JSON.stringify({ then: [{ op: "deleteRange", ...bounds }] });

scenario("a node deletes all keys only if the request says all", async (scope) => {
  const { kv } = await scene(scope);
  for (const query of [
    "?prefix=",
    "?start=",
    "?prefix=&limit=5",
    "?all=",
    "?all=true&end=z",
    "?start=&end=z",
    "?prefix=&end=z",
    "?prefix=&start=a",
    "?prefix=&start=&end=z",
    "?prefix=o&start=",
    "/:",
  ])
    assert.is(await send(`DELETE /v1/kv${query}`), 400, query);
  for (const bounds of [
    { prefix: "" },
    { startBase64: "" },
    { start: "", end: "z" },
    { prefix: "", end: "z" },
    { prefixBase64: "", start: "a" },
    { all: true, prefix: "o" },
  ])
    assert.is(await send("POST /v1/txn", deletion(bounds)), 400);
  assert.is(await kv.count(), 1);
  for (const [request, body] of [
    ["DELETE /v1/kv?all=true"],
    ["DELETE /v1/kv?end=z"],
    ["DELETE /v1/kv?start=a"],
    ["DELETE /v1/kv?prefix=&start=a&end=z"],
    ["POST /v1/txn", deletion({ prefix: "", start: "a", end: "z" })],
    ["DELETE /v1/kv/:?all=true"],
    ["POST /v1/txn", deletion({ all: true })],
  ] as const) {
    await kv.put("old", "1");
    assert.equal([await send(request, body), await kv.count()], [200, 0], request);
  }
});

scenario("all series are deleted only if the request says all", async (scope) => {
  const { kv, run } = await scene(scope);
  await run("$kv series add a 1");
  for (const query of ["prefix=", "name=", "prefix=&name=a", "prefix=&end=z"])
    assert.is(await send(`DELETE /v1/series?${query}`), 400, query);
  assert.is((await kvErrorOf(kv.series.delete({ prefix: "" }))).field, "prefix");
  assert.is((await kv.series.delete({ all: true })).deleted, 1);
});

scenario(
  "the client rejects an empty selection, and its own calls clear a store",
  async (scope) => {
    const { kv } = await scene(scope);
    const [whole, part] = [kv.typed(text), kv.typed(text, "old")];
    for (const store of [kv, whole] as Pick<Client, "deleteRange">[]) {
      for (const selection of [
        { prefix: "" },
        { start: "" },
        { prefix: "", end: "z" },
        { all: true, prefix: "o" },
      ])
        assert.is((await kvErrorOf(store.deleteRange(selection))).outcome, "not_applied");
    }
    assert.throws(() => whole.txn().do({ op: "deleteRange", prefix: "" }), /all: true/);
    const clearing = (store: typeof whole) => [
      () => store.deleteRange(),
      () => store.deleteRange({ all: true }),
      () => store.deleteRange({ all: true, prefix: "" }),
      () => store.deleteRange({ end: "z" }),
      () => store.txn().do({ op: "deleteRange", all: true }).commit(),
      () => store.txn().do({ op: "deleteRange", end: "z" }).commit(),
    ];
    for (const [calls, left] of [
      [[...clearing(part), () => part.deleteRange({ prefix: "" })], ["\u0001"]],
      [[...clearing(whole), () => keyvStore(kv, { prefix: "" }).clear()], []],
    ] as const) {
      for (const clear of calls) {
        for (const key of ["\u0001", "old", "older"]) await kv.put(key, "1");
        await clear();
        assert.equal(await kv.keys().toArray(), left);
      }
    }
  },
);

scenario("commands reject an empty prefix, and words with two meanings", async (scope) => {
  const { kv, run, refuses } = await scene(scope);
  await refuses('$kv delrange ""', /the prefix is empty.*--all/);
  await refuses('$kv delrange "" --end z', /the prefix is empty/);
  await refuses('$kv delrange --start ""', /not a valid --start/);
  await refuses("$kv delrange o --all", /cannot be combined/);
  await refuses('$kv token create shop --write ""', /--write-all/);
  await refuses("$kv list --reverse true", /--reverse takes no value/);
  await refuses("echo 'list --reverse true' | $kv shell", /--reverse takes no value/);
  await refuses(`echo 'put p a="b"' | $kv shell`, /would lose its quotes.*'a="b"'/);
  assert.is((await run("$kv list true --reverse && $kv delrange --all")).code, 0);
  assert.is(await kv.count(), 0);
});

scenario("a transaction with a repeated name is rejected", async (scope) => {
  const { refuses } = await scene(scope);
  const operations = '"then":[{"op":"delete","key":"old"}]';
  const twice = `{"if":[{"key":"old","exists":false}],"if":[],${operations}}`;
  assert.is(await send("POST /v1/txn", twice), 400);
  assert.is(await send("POST /v1/txn", twice.replace('"if":[]', '"\\u0069f":[]')), 400);
  await refuses(`$kv txn '${twice}'`, /`if` twice/);
  await refuses(`echo 'txn ${twice}' | $kv shell`, /`if` twice/);
  const put = { op: "put", key: "key", value: '"key":{"key":\\' };
  assert.is(await send("POST /v1/txn", JSON.stringify({ then: [put, put] })), 200);
});

scenario("a script stops at its first error, unless it says .bail off", async (scope) => {
  const { kv, run, refuses } = await scene(scope);
  const lines = "put new 1 --ttl 30x\\ndel old\\n";
  await refuses(`printf '${lines}' | $kv shell`, /no further line/);
  assert.is((await run(`printf '.bail off\\n${lines}' | $kv shell`)).code, 2);
  assert.is(await kv.count(), 0);
});

scenario("a misspelled variable stops a command, and a foreign one does not", async (scope) => {
  const { run, refuses } = await scene(scope);
  await refuses("KV_KEYSPACE= $kv delrange o", /KV_KEYSPACE: /);
  await refuses("KV_KEYSPCE=mail $kv delrange o", /did you mean KV_KEYSPACE/);
  await refuses(`echo '{"key":"a","value":"1"}' | KV_DRY_RUN=1 $kv import`, /use --dry-run/);
  await refuses("KV_DATADIR=d $kv --nodeid 9", /did you mean KV_DATA_DIR/);
  await refuses("KV_KEYFILE=k $kv archive run a", /KV_KEY_FILE/);
  await refuses("KV_ARCHIVE_KEY=k $kv archive run a", /KV_KEY_FILE/);
  const foreign = "KV_URL=u KV_REST_API_TOKEN=t KV_PORT=p KV_SERVICE_HOST=h KV_TTL=1 KV_ZONE=";
  assert.equal(await run(`${foreign} $kv count`), { code: 0, out: "1\n", err: "" });
  assert.match((await run("KV_KEY_FILE=k $kv backup b")).err, "is not encrypted");
});

scenario("a script may have variables of its own", async (scope) => {
  const { kv, run, refuses } = await scene(scope);
  await refuses("KV_ENDPOINT=a:1 $kv delrange o", /did you mean KV_ENDPOINTS/);
  await refuses("KV_TOKENFILE=t $kv delrange o", /did you mean KV_TOKEN_FILE/);
  await refuses("KV_LIMIT=5 $kv delrange o", /does not read KV_LIMIT/);
  assert.is((await run('export KV_END=p; $kv count --start "$KV_END"')).out, "0\n");
  await refuses(`echo '{"key":"a","value":"1"}' >1; KV_DRY_RUN=1 $kv import 1`, /--dry-run/);
  const own = "export KV_PREFIX=app/ KV_FILE=dump KV_TOKENS=3 KV_TTL=1h";
  const lines = [
    '$kv put "${KV_PREFIX}a" 1 --ttl "$KV_TTL"',
    '$kv list "$KV_PREFIX"',
    '$kv export "$KV_PREFIX" >"$KV_FILE"',
    '$kv delrange "$KV_PREFIX"',
    '$kv import "$KV_FILE"',
    "$kv put b 1",
  ];
  const { code, err } = await run([own, ...lines].join(" && "));
  assert.is(code, 0, err);
  assert.equal(err.match(/KV_\w+ has no effect/g), [
    "KV_PREFIX has no effect",
    "KV_TTL has no effect",
  ]);
  assert.equal(await kv.keys().toArray(), ["app/a", "b", "old"]);
});

scenario("a write with a header that looks like a date or a key is rejected", async () => {
  const key = { "X-Idempotency-Key": "k" };
  assert.is(await send("PUT /v1/kv/h", "1", { "X-Expires-At": "1" }), 400);
  assert.is(await send("PUT /v1/kv/h", "1", key), 400);
  assert.is(await send("PUT /v1/kv/h", "1", { ...key, "Idempotency-Key": "k" }), 201);
  assert.is(await send("GET /v1/kv/h", undefined, { ...key, "X-Expires-At": "1" }), 200);
});

scenario("an increment with an unknown outcome names the key for its retry", async (scope) => {
  const { run } = await scene(scope);
  // This proxy passes each write on, and loses its response.
  const proxy = createServer(({ method, url, headers, socket }) => {
    const key = { "Idempotency-Key": headers["idempotency-key"] };
    void send(`${method} ${url}`, undefined, key).finally(() => socket.destroy());
  }).listen(0, "127.0.0.1");
  scope.onEnd(() => void proxy.close());
  await once(proxy, "listening");
  const { port } = proxy.address() as AddressInfo;
  const { code, err } = await run(`$kv incr old --endpoints 127.0.0.1:${port}`);
  assert.is(code, 3);
  const [flag] = /--idempotency-key [\w~]+/.exec(err) ?? [err];
  assert.is((await run(`$kv incr old ${flag} && $kv get old`)).out, "2\n2");
});

scenario("connect says where the endpoints belong", async () => {
  for (const given of [{ endpoints: [address()] }, null, 8001, [8001]])
    assert.throws(() => connect(given as never), /first argument.*HOST:PORT/);
});

scenario("--write-all makes a token for the whole keyspace", async (scope) => {
  const own = await Cluster.start(scope, { size: 1 });
  const run = scripts(scope, `127.0.0.1:${own.node(1).httpPort}`);
  const made = "$kv token create root --admin --out root && export KV_TOKEN_FILE=root";
  const used = "$kv token create shop --write-all --out shop && KV_TOKEN_FILE=shop $kv put a 1";
  assert.match((await run(`${made} && ${used}`)).out, /^created/);
});

test.run();
