/** Requests that concern one shard of a keyspace, as plain HTTP on real nodes. The tests share the nodes, and the last one stops one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey, shardOfRevision } from "../../../client/wire/shard-key.ts";
import { servedOperations } from "../../../server/app/openapi.ts";
import { must } from "../../../server/base/assert.ts";
import type { Rights } from "../../../server/store/tokens.ts";
import type { ReceivedAnswer } from "../../e2e/http.ts";
import { shared } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";

/** In `shop`, cart/cy is on shard 0, cart/ada and cart/bob on shard 1, and cart/di on shard 2. Shard N is on node N + 1. */
const nodes = shared(async (scope) => {
  const started = await keyspaceNodes(scope);
  await started.create(
    { name: "shop", on: [[1], [2], [3]] },
    { name: "wide", on: Array.from({ length: 64 }, (_, at) => [1 + (at % 3)]), shardDepth: 1 },
    { name: "plain", on: [2] },
    { name: "small", on: [[1], [2], [3]], maxBytes: 3e6 },
  );
  return started;
});

type Body = object | string | undefined;

/** Sends requests below a prefix. An object is sent as JSON. */
const below =
  (prefix: string, { node = 1, headers: common = {} } = {}) =>
  (request: string, body?: Body, own: Record<string, string> = {}) => {
    const type = typeof body === "object" ? { "Content-Type": "application/json" } : {};
    const text = typeof body === "object" ? JSON.stringify(body) : body;
    return nodes().ask(node, request.replace(" ", ` /keyspaces/${prefix}`), {
      headers: { ...type, ...common, ...own },
      ...(text !== undefined && { body: text }),
    });
  };

const shop = below("shop");
const shard = (number: number) => below(`shop/shards/${number}`);
const batch = (items: unknown[], values = ""): string => `${JSON.stringify(items)}\n${values}`;
const put = (key: string) => ({ op: "put", key, value: "v" });

async function done(asked: Promise<ReceivedAnswer>): Promise<Record<string, unknown>> {
  const answer = await asked;
  assert.ok(answer.status < 300, answer.text);
  return answer.text.startsWith("{") ? answer.json() : {};
}

async function refused(asked: Promise<ReceivedAnswer>, expected: string, detail = /./) {
  const answer = await asked;
  const { code, outcome = "", ...problem } = answer.status < 400 ? { code: "" } : answer.json();
  assert.is(`${answer.status} ${String(code)} ${String(outcome)}`.trim(), expected, answer.text);
  assert.match(answer.json()["detail"] as string, detail);
  return problem as Record<string, unknown>;
}

const crosses = (asked: Promise<ReceivedAnswer>, detail?: RegExp) =>
  refused(asked, "400 cross_shard not_applied", detail);
const shardIn = ({ headers }: ReceivedAnswer): number => parseInt(String(headers["x-kv-shard"]));

const queue = "/v1/jobs/cart%2Fada";
const job = "00000000000001-a";
const someLease = 2 ** 47 + 5;
const once = { "idempotency-key": "k" };

/** For each operation, a request that concerns only shard 1. */
const ofShardOne: Record<string, readonly [request: string, body?: Body]> = {
  put: ["PUT /v1/kv/cart/ada", "1"],
  get: ["GET /v1/kv/cart%2Fada"],
  change: ["POST /v1/kv/cart/ada?op=incr"],
  delete: ["DELETE /v1/kv/cart/ada"],
  keysBelow: ["GET /v1/kv/cart/ada/:"],
  deleteBelow: ["DELETE /v1/kv/cart/ada/:"],
  putInBase: ["PUT /v1/unstorage/cart/ada", "1"],
  getInBase: ["GET /v1/unstorage/cart/ada"],
  deleteInBase: ["DELETE /v1/unstorage/cart/ada"],
  keysBelowInBase: ["GET /v1/unstorage/cart/ada/:"],
  deleteBelowInBase: ["DELETE /v1/unstorage/cart%2Fada/:"],
  list: ["GET /v1/kv?start=cart/ada/1&end=cart/ada/5"],
  deleteRange: ["DELETE /v1/kv?prefix=cart//ada/"],
  keepJobHistory: ["POST /v1/job-history?prefix=cart/ada/"],
  transact: ["POST /v1/txn", { else: [{ op: "range", prefix: "cart/ada/" }] }],
  writeBatch: ["POST /v1/batch", batch([["delete", "cart/ada"]])],
  callBatch: [
    "POST /v1/batch/calls",
    batch([
      ["txn", {}],
      ["incr", "cart/ada"],
    ]),
  ],
  requestBatch: ["POST /v1/batch/requests", batch([["DELETE", "/v1/kv/cart/ada", 0, once]])],
  readBatch: ["POST /v1/batch/read?level=local", batch(["cart/ada"])],
  queryBatch: [
    "POST /v1/batch/queries",
    batch([["txn", { then: [{ op: "get", key: "cart/ada" }] }]]),
  ],
  watch: [`GET /v1/watch?key=cart/ada&since=${2 ** 47}`],
  history: ["GET /v1/history?key=cart/ada"],
  trace: [`GET /v1/trace/${someLease}`],
  keepLease: [`POST /v1/leases/${someLease}/keepalive`],
  lease: [`GET /v1/leases/${someLease}`],
  revokeLease: [`DELETE /v1/leases/${someLease}`],
  acquireLock: ["POST /v1/locks/cart/ada/x", { ttl: "1s" }],
  lock: ["GET /v1/locks/cart/ada"],
  releaseLock: ["DELETE /v1/locks/cart/ada?token=1"],
  campaign: ["POST /v1/elections/cart/ada", { ttl: "1s", value: "a" }],
  leader: ["GET /v1/elections/cart/ada"],
  proclaim: ["PUT /v1/elections/cart/ada?token=1", { value: "b" }],
  resign: ["DELETE /v1/elections/cart/ada?token=1"],
  addJob: [`POST ${queue}`, { value: "a" }],
  addJobs: [`POST ${queue}/add`, { jobs: [{ value: "a" }] }],
  awaitJob: [`GET ${queue}/due`],
  takeJob: [`POST ${queue}/take`, {}],
  offerJob: [`POST ${queue}/offer`, {}],
  exchangeJobs: [`POST ${queue}/next`, { take: 1 }],
  finishJob: [`DELETE ${queue}/${job}`],
  renewJob: [`POST ${queue}/${job}/renew`],
  giveJobBack: [`POST ${queue}/${job}/back`],
  giveJobsBack: [`POST ${queue}/back`, { tokens: [job] }],
  jobs: [`GET ${queue}`],
  getJob: [`GET ${queue}/job?id=a`],
  getJobSteps: [`GET ${queue}/steps?id=a`],
  getLostTokens: [`GET ${queue}/lost?tokens=${job}`],
  signalJob: [`POST ${queue}/signal`, { id: "a", name: "go" }],
  suspendJob: [`POST ${queue}/${job}/suspend`, { wakeAt: 1 }],
  listJobs: [`GET ${queue}/list?state=failed`],
  listJobRecords: [`GET ${queue}/records`],
  setJobRecords: [`PUT ${queue}/records`, { all: true }],
  rerunJob: [`POST ${queue}/rerun`, { id: "a" }],
  queueStatus: [`GET ${queue}/status`],
  cancelJob: [`DELETE ${queue}/job?id=a`],
  retryJobs: [`POST ${queue}/retry`],
  deleteQueue: [`POST ${queue}/delete`],
  getJobGroup: [`GET ${queue}/group?group=g`],
  listJobGroups: [`GET ${queue}/groups`],
  deleteJobGroup: [`DELETE ${queue}/group?group=g`],
  pauseQueue: [`POST ${queue}/pause`],
  resumeQueue: [`POST ${queue}/resume`],
  limitQueue: [`PUT ${queue}/limit`, { max: 1, per: "1s" }],
  limitConcurrency: [`PUT ${queue}/concurrency`, { max: 5 }],
  unlimitConcurrency: [`DELETE ${queue}/concurrency`],
  unlimitQueue: [`DELETE ${queue}/limit`],
  putSchedule: [`PUT ${queue}/schedule?name=a`, { every: "1h", value: "a" }],
  listSchedules: [`GET ${queue}/schedules`],
  deleteSchedule: [`DELETE ${queue}/schedule?name=a`],
  createIndex: ["PUT /v1/indexes?prefix=cart/ada/&fields=a"],
  indexes: ["GET /v1/indexes?prefix=cart/ada/"],
  indexRows: ["GET /v1/indexes/rows?prefix=cart/ada/&fields=a"],
  olderStates: ["GET /v1/indexes/older-states?prefix=cart/ada/&version=2&since=0"],
  query: ["POST /v1/query?prefix=cart/ada/", { where: { a: 1 } }],
  deleteIndex: ["DELETE /v1/indexes?prefix=cart/ada/&fields=a"],
  createStream: ["PUT /v1/stream/cart/ada", ["a"]],
  appendStream: ["POST /v1/stream/cart/ada", ["b"]],
  readStream: ["GET /v1/stream/cart/ada"],
  listAppends: ["GET /v1/streams/appends?name=cart/ada"],
  deleteStream: ["DELETE /v1/stream/cart/ada"],
  addToSeries: ["POST /v1/series", { values: [{ name: "cart/ada", value: 1 }] }],
  series: ["GET /v1/series?name=cart/ada"],
  deleteSeries: ["DELETE /v1/series?prefix=cart/ada/"],
};

/** Every shard can answer these, so they only have to reach the right one. */
const fitEveryShard: typeof ofShardOne = {
  grantLease: ["POST /v1/leases?key=cart/ada", { ttl: "1s" }],
  locks: ["GET /v1/locks?prefix=cart/ada/"],
  elections: ["GET /v1/elections?prefix=cart/ada/"],
  listStreams: ["GET /v1/streams?prefix=cart/ada/"],
  deleteStreams: ["DELETE /v1/streams?prefix=cart/ada/none/"],
  listQueues: ["GET /v1/queues?prefix=cart/ada/"],
  findJobRecords: ["GET /v1/job-records?prefix=cart/ada/"],
  deleteQueues: ["DELETE /v1/queues?prefix=cart/ada/none/"],
  call: ["POST /v1/objects/cart/%61da/add"],
};

const withoutKeys = [
  "leases",
  "seriesLevels",
  "lengthenSeries",
  "compact",
  "resumeDates",
  "ready",
  "shardMap",
];

test("every operation of a keyspace says which shard it concerns, and has a request in this file", () => {
  const tried = [...Object.keys({ ...ofShardOne, ...fitEveryShard }), ...withoutKeys];
  for (const operation of servedOperations.filter(({ scope }) => scope === "keyspace")) {
    const { id } = operation;
    if ("shardBy" in operation) assert.ok(tried.includes(id), `${id} has no request`);
    else assert.ok("unfitForShards" in operation, `${id} says nothing about shards`);
  }
});

test("each operation reaches the shard of its key, and the other shards reject it", async () => {
  for (const [id, [request, body]] of Object.entries({ ...ofShardOne, ...fitEveryShard })) {
    for (const ask of id in ofShardOne ? [shard(0), shard(2)] : [])
      assert.match((await ask(request, body)).text, '"status":400,"code":"cross_shard"', id);
    for (const ask of [shop, below("shop", { node: 2 }), shard(1)]) {
      const answer = await ask(request, body);
      const said = `${id}: ${answer.text}`;
      assert.equal([shardIn(answer), answer.headers["x-kv-shards"]], [1, "3; depth=2"], said);
      assert.ok(answer.status < 300 || [404, 409, 410].includes(answer.status), said);
    }
  }
  for (const ask of [shard(0), shard(2)]) {
    assert.is((await done(ask("GET /v1/kv?count")))["count"], 0);
    assert.equal((await done(ask("GET /v1/leases")))["leases"], []);
    assert.equal((await done(ask("GET /v1/series?names")))["names"], []);
  }
});

test("a transaction needs one shard key, even if one shard has both keys", async () => {
  const pair = ["cart/ada/t", "cart/bob/t"] as const;
  const [ada, bob] = [put(pair[0]), put(pair[1])];
  for (const ask of [shop, shard(1), shard(0)]) {
    for (const json of [
      { then: [ada, bob] },
      { then: [ada], else: [bob] },
      { if: [{ key: ada.key, exists: false }], then: [bob] },
      { if: [{ lock: ada.key, token: 0 }], then: [bob] },
      { if: [{ election: ada.key, token: 0 }], then: [{ op: "get", key: bob.key }] },
      { then: [ada, { op: "deleteRange", prefix: bob.key }] },
    ]) {
      const advice = /"cart\/ada\/t" and "cart\/bob\/t" .* begin the second with "\{cart\/ada\}"/;
      assert.equal((await crosses(ask("POST /v1/txn", json), advice))["keys"], pair);
    }
    const wide = { then: [{ op: "deleteRange", prefix: "cart/ada" }] };
    await crosses(ask("POST /v1/txn", wide), /ends in a slash after the first 2 segments/);
  }
  await crosses(shop("POST /v1/batch/calls", batch([["txn", { then: [ada, bob] }]])));
  await crosses(
    shop("POST /v1/txn", { then: [put("a}"), ada] }),
    /begin both with one text in braces/,
  );
  await crosses(shop("POST /v1/txn", { then: [{ op: "range", prefix: "" }] }), /the range from ""/);
  for (const key of pair) assert.is((await shop(`GET /v1/kv/${key}`)).status, 404);
  const { token } = await done(shop("POST /v1/locks/cart/ada", { ttl: "10s" }));
  const together = [ada, put("cart//ada/r"), put("{cart/ada}cart/bob/t")];
  const fenced = await done(
    shop("POST /v1/txn", { if: [{ lock: "cart/ada", token }], then: together }),
  );
  assert.is(fenced["succeeded"], true);
});

test("a batch, and a request for series, need one shard", async () => {
  const requests = (a: string, b: string): [string, Body][] => [
    [
      "POST /v1/batch",
      batch(
        [
          ["put", a, 1],
          ["put", b, 1],
        ],
        "12",
      ),
    ],
    [
      "POST /v1/batch/calls",
      batch([
        ["incr", a],
        ["incr", b],
      ]),
    ],
    ["POST /v1/series", { values: [a, b].map((name) => ({ name, value: 1 })) }],
    ["POST /v1/batch/read", batch([a, b])],
    ["POST /v1/batch/queries", batch([a, b].map((key) => ["txn", { then: [{ op: "get", key }] }]))],
    [`GET /v1/series?name=${a}&name=${b}`, undefined],
  ];
  for (const [at, [request, body]] of requests("cart/ada/b", "cart/di/b").entries()) {
    const expected = at < 3 ? "400 cross_shard not_applied" : "400 cross_shard";
    const { keys } = await refused(shop(request, body), expected, /on the shards 1 and 2/);
    assert.equal(keys, ["cart/ada/b", "cart/di/b"]);
  }
  assert.is((await shop("GET /v1/kv/cart/ada/b")).status, 404);
  for (const [request, body] of requests("cart/ada/b", "cart/bob/b"))
    await done(shop(request, body));
  assert.is((await shop("GET /v1/kv/cart/bob/b")).text, "3");
  const items = ["cart/di/b", "cart/ada/b"].map((key) => ["PUT", `/v1/kv/${key}`, 0, once]);
  const { keys } = await crosses(shop("POST /v1/batch/requests", batch(items)));
  assert.equal(keys, ["cart/di/b", "cart/ada/b"]);
  assert.is((await shop("GET /v1/kv/cart/di/b")).status, 404);
  const each = await shard(2)("POST /v1/batch/requests", batch(items));
  assert.match(each.text, /^\[\{"key":"cart\/di\/b".*"code":"cross_shard".*"not_applied"\}\]/);
  assert.is(shardIn(await below("shop", { node: 3 })("POST /v1/batch/calls", batch([]))), 2);
});

test("a write to all shards is sent to each of them", async () => {
  for (const key of ["cart/ada/d", "cart/di/d"]) await done(shop(`PUT /v1/kv/${key}`, "v"));
  for (const request of [
    "DELETE /v1/kv?prefix=cart/",
    "DELETE /v1/series?all=true",
    "POST /v1/compact",
    "POST /v1/dates/resume",
  ])
    await crosses(shop(request), /each of \/keyspaces\/shop\/shards\/0 to 2/);
  await done(shard(2)("DELETE /v1/kv?prefix=cart/"));
  assert.is((await shop("GET /v1/kv/cart/di/d")).status, 404);
  assert.is((await shop("GET /v1/kv/cart/ada/d")).status, 200);
});

test("leases and revisions belong to one shard", async () => {
  await crosses(shop("POST /v1/leases", { ttl: "10s" }), /\?key=KEY/);
  const lease = Number((await done(shard(1)("POST /v1/leases", { ttl: "10s" })))["id"]);
  const other = /belongs to shard 1 of the keyspace shop, but this request concerns shard 2/;
  await crosses(shop(`PUT /v1/kv/cart/di/l?lease=${lease}`, "v"), other);
  await crosses(shop("POST /v1/txn", { then: [{ ...put("cart/di/l"), lease }] }), other);
  await crosses(shop("POST /v1/batch/calls", batch([["put", "cart/di/l", 0, { lease }]])), other);
  await crosses(shop("POST /v1/locks/cart/di", { lease }), other);
  for (const query of [
    "kv/cart/di?revision",
    "kv?prefix=cart/di/&min_revision",
    "watch?key=cart/di&since",
  ])
    await refused(shop(`GET /v1/${query}=${lease}`), "400 cross_shard", other);
  for (const key of ["cart/ada/l", "cart/bob/l"])
    await done(shop(`PUT /v1/kv/${key}?lease=${lease}`));
  assert.is((await done(shop(`DELETE /v1/leases/${lease}`)))["deleted"], 2);
  await refused(shop(`GET /v1/leases/${3 * 2 ** 47}`), "404 not_found");
});

test("an idempotency key is remembered by the shard, with and without its number in the path", async () => {
  const incr = (ask: typeof shop, key: string) =>
    done(ask(`POST /v1/kv/${key}?op=incr`, undefined, { "Idempotency-Key": "i" }));
  const first = await incr(shop, "cart/ada/i");
  assert.equal(await incr(below("shop/shards/1", { node: 3 }), "cart/ada/i"), first);
  assert.is((await incr(shop, "cart/di/i"))["value"], 1);
});

test("a shard above its share of the quota accepts only deletes, and the others serve", async () => {
  const small = below("small");
  const value = "x".repeat(200_000);
  let stored = 0;
  while ((await small(`PUT /v1/kv/cart/ada/${stored}`, value)).status === 201) {
    assert.ok(++stored < 8, "the share is a third of 3 MB");
  }
  assert.ok(stored >= 4, `only ${stored} values fit`);
  await refused(small("PUT /v1/kv/cart/bob", "v"), "507 no_space not_applied", /shard 1/);
  await done(small("PUT /v1/kv/cart/cy", value));
  await done(small("DELETE /v1/kv/cart/ada/0"));
});

test("a queue without a whole shard key and Deno KV are rejected", async () => {
  for (const ask of [shop, shard(0)]) {
    await refused(
      ask("POST /v1/jobs/mail", { value: "a" }),
      "400 bad_request not_applied",
      /\{mail\}/,
    );
    await refused(ask("GET /v1/jobs/a%2F%7Bb"), "400 bad_request", /use 2 segments/);
    for (const path of [
      "/",
      "/deno/db",
      "/v2/atomic_write",
      "/deno/db/v2/snapshot_read",
      "/v2/watch",
    ]) {
      const { status, text } = await ask(`POST ${path}`, { supportedVersions: [3] });
      assert.match(`${status} ${text}`, /^400 .*use a keyspace without shards/);
    }
  }
  const mail = "/v1/jobs/%7Bmail%7D";
  await done(shop(`POST ${mail}`, { value: "a", retry: [] }));
  const { token } = (await done(shop(`POST ${mail}/take`, {})))["job"] as { token: string };
  await done(shop(`POST ${mail}/${token}/back`));
  assert.is((await done(shop(`GET ${mail}%2Ffailed`)))["due"], 1);
});

test("bad input gets the answer of a keyspace without shards", async () => {
  const long = "k".repeat(2_049);
  for (const [request, body] of [
    ...["", "%zz", "a%00", long, "a?ttl=x"].map((key) => [`PUT /v1/kv/${key}`, "v"]),
    ...["kv?limit=x", "kv?start=b&end=a", "kv?prefix=%00", "history", "watch?key="].map((path) => [
      `GET /v1/${path}`,
    ]),
    ...["series", "series?name=a&prefix=b", "locks/", "leases/0", "trace/x", "jobs/"].map(
      (path) => [`GET /v1/${path}`],
    ),
    ...[
      "batch",
      "batch/calls",
      "batch/requests",
      "batch/read",
      "batch/queries",
      "txn",
      "series",
    ].flatMap((path) =>
      [undefined, "[[]]\n", { then: [{ op: "put" }] }].map((each) => [`POST /v1/${path}`, each]),
    ),
    ...[
      ["DELETE /v1/kv"],
      ["DELETE /v1/series"],
      ["PATCH /v1/kv/a"],
      ["GET /v1/unstorage/:"],
      ["GET /v1/none"],
    ],
  ] as [string, Body][]) {
    const [sharded, plain] = [await shop(request, body), await below("plain")(request, body)];
    assert.ok(plain.status >= 400, request);
    assert.equal([sharded.status, sharded.text], [plain.status, plain.text], request);
    assert.equal(
      [sharded.headers["x-kv-shards"], plain.headers["x-kv-shards"]],
      ["3; depth=2", undefined],
    );
  }
  await done(shop(`PUT /v1/unstorage/a/${long.slice(3)}`, "v"));
  await refused(shard(3)("GET /v1/kv/a"), "404 no_keyspace", /its last shard is 2/);
});

const lastKey = must(
  Array.from({ length: 999 }, (_, at) => `k${at}`).find(
    (key) => shardOfKey(key, { shards: 64, depth: 1 }) === 63,
  ),
  "a key is on the last shard",
);

test("the revisions of the last of 64 shards pass every parameter and header", async () => {
  const key = lastKey;
  const wide = below("wide", { node: 2 });
  const path = `/v1/kv/${key}/a`;
  const lease = Number((await done(wide(`POST /v1/leases?key=${key}`, { ttl: "30s" })))["id"]);
  const first = await wide(`PUT ${path}`, "1", { "X-Lease": String(lease) });
  const revision = Number(first.json()["revision"]);
  assert.equal(
    [shardOfRevision(revision), revision, first.headers.etag],
    [63, lease + 1, `"${revision}"`],
  );
  assert.is((await wide(`GET ${path}`)).headers["x-lease"], String(lease));
  assert.is(
    (await wide(`GET ${path}`, undefined, { "If-None-Match": `"${revision}"` })).status,
    304,
  );
  const changed = wide(`GET ${path}?wait=5s&after=${revision}`);
  assert.is((await wide(`PUT ${path}`, "2", { "If-Match": `"${lease}"` })).status, 412);
  await done(wide(`PUT ${path}?lease=${lease}`, "2", { "If-Match": `"${revision}"`, ...once }));
  assert.is((await changed).text, "2");
  assert.is(
    (await wide(`GET ${path}?revision=${revision}&level=local&min_revision=${revision}`)).text,
    "1",
  );
  assert.match(
    (await wide(`GET /v1/history?key=${key}/a&revision=${revision}`)).text,
    `"revision":${revision}`,
  );
  const calls = await wide(
    "POST /v1/batch/calls",
    batch([["put", `${key}/a`, 0, { ifMatch: revision + 2, lease }]]),
  );
  assert.is(calls.text, `[[${revision + 3}]]\n`);
  assert.match(
    (await wide("POST /v1/batch/read", batch([`${key}/a`]))).text,
    `[[${revision + 3},${revision},`,
  );
  const token = Number((await done(wide(`POST /v1/locks/${key}`, { lease })))["token"]);
  const holds = [
    { lock: key, token },
    { key: `${key}/a`, createRevision: revision },
  ];
  assert.is(
    (await done(wide("POST /v1/txn", { if: holds, then: [put(`${key}/b`)] })))["succeeded"],
    true,
  );
  await done(wide(`DELETE /v1/locks/${key}?token=${token}`));
  for (const request of [`POST /v1/leases/${lease}/keepalive`, `GET /v1/trace/${revision}`])
    await done(wide(request));
  assert.match((await below("wide/shards/63")("GET /v1/leases")).text, `"id":${lease},`);
  const watch = await fetch(
    `http://127.0.0.1:${nodes().portOf(2)}/keyspaces/wide/v1/watch?prefix=${key}/`,
    {
      headers: { "Last-Event-ID": String(revision) },
    },
  );
  const reader = must(watch.body, "a watch has a body").getReader();
  for (let text = ""; !text.includes(`id: ${revision + 2}\n`);)
    text += new TextDecoder().decode(must((await reader.read()).value, "the watch goes on"));
  await reader.cancel();
  await done(below("wide/shards/63")("POST /v1/compact", { revision: revision + 2 }));
  assert.is(
    (await refused(wide(`GET ${path}?revision=${revision}`), "410 compacted"))["oldestRevision"],
    revision + 2,
  );
});

test("each operation works on the last of 64 shards, with an idempotency key", async () => {
  const moved = (text: string): string =>
    text
      .replaceAll("cart", lastKey)
      .replace(/\d{15}/, (revision) => String(Number(revision) + 62 * 2 ** 47));
  for (const [id, [request, body]] of Object.entries({ ...ofShardOne, ...fitEveryShard })) {
    const headers = ["takeJob", "requestBatch"].includes(id)
      ? {}
      : { "Idempotency-Key": `kv-10m-${id}` };
    const given = body && (JSON.parse(moved(JSON.stringify(body))) as Body);
    const answer = await below("wide")(moved(request), given, headers);
    assert.is(shardIn(answer), 63, `${id}: ${answer.text}`);
    assert.ok(answer.status < 300 || [404, 409, 410].includes(answer.status), answer.text);
  }
});

async function bearerOf(name: string, rights: Rights) {
  const made = await nodes().serverOf(1).store.tokens.create({ name, rights });
  return { headers: { authorization: `Bearer ${made.ok ? made.text : ""}` } };
}

test("rights come before the rules of shards, and the map needs only a token of the keyspace", async () => {
  const web = below("shop", await bearerOf("web", { keyspaces: { shop: { write: ["cart/"] } } }));
  const other = await bearerOf("other", { keyspaces: { plain: { write: [""] } } });
  for (const [ask, status] of [
    [shop, 401],
    [below("shop", other), 403],
    [below("shop/shards/9", other), 403],
  ] as const) {
    for (const request of [
      "GET /v1/shards",
      "GET /v1/jobs/mail",
      "DELETE /v1/kv?all=true",
      "POST /v2/watch",
    ]) {
      const answer = await ask(request);
      assert.equal([answer.status, answer.headers["x-kv-shards"]], [status, undefined], request);
    }
  }
  await refused(
    web("POST /v1/txn", { then: [put("cart/ada"), put("user/ada")] }),
    "403 forbidden not_applied",
  );
  const { id } = await done(web("POST /v1/leases?key=cart/ada", { ttl: "10s" }));
  await crosses(web(`PUT /v1/kv/cart/di?lease=${String(id)}`, "v", once), /belongs to shard 1/);
  await done(web(`PUT /v1/kv/cart/ada?lease=${String(id)}`, "v"));
  await done(web("POST /v1/locks/cart/di", { ttl: "1s" }));
  const shards = [0, 1, 2].map((at) => ({ shard: at, nodes: [at + 1], leader: at + 1 }));
  const key = { shardKey: "cart/di", shard: 2 };
  assert.equal(await done(web("GET /v1/shards?key=cart/di/7")), { depth: 2, shards, key });
  assert.equal((await done(below("plain", other)("GET /v1/shards")))["shards"], [
    { shard: 0, nodes: [2], leader: 2 },
  ]);
  assert.match(
    (await below("default", other)("GET /v1/shards")).text,
    '[{"shard":0,"nodes":[1,2,3],"leader":',
  );
});

test("a shard that is down is named, and the others serve", async () => {
  const bearer = await bearerOf("admin", { admin: true });
  const admin = below("shop", bearer);
  const id = String((await admin("GET /v1/shards")).headers["x-kv-keyspace"]);
  await nodes().nodeOf(3).stop();
  await until("node 3 counts as gone", settleMs, async () => {
    const { text } = await admin("GET /v1/shards");
    return text.includes('"nodes":[3],"leader":null');
  });
  const probe = (ask: typeof shop) => ask("GET /readyz", undefined, { "X-KV-Keyspace": id });
  const [problem, ...probes] = await Promise.all([
    refused(
      admin("PUT /v1/kv/cart/di"),
      "503 no_leader not_applied",
      /shard 2 of the keyspace shop/,
    ),
    ...[shop, shard(1), shard(2), shard(3)].map(async (ask) => (await probe(ask)).status),
  ]);
  assert.equal([problem["shard"], probes], [2, [200, 200, 503, 401]]);
  for (const request of ["PUT /v1/kv/cart/ada", "PUT /v1/kv/cart/cy", "GET /readyz"])
    await done(admin(request));
});

test.run();
