/** Indexes over HTTP on real nodes, over shards that each node reaches by the relay. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey } from "../../../../../../client/wire/shard-key.ts";
import type { JsonRow } from "../../../../../../server/store/format/json-row.ts";
import type { IndexStatus } from "../../../../../../server/domains/indexes/store/index-port.ts";
import { shared } from "../../../../../e2e/scope.ts";
import { until } from "../../../../../e2e/wait.ts";
import { keyspaceNodes } from "../../../../../node/shards/keyspace-nodes.ts";

const nodes = shared(async (scope) => {
  const started = await keyspaceNodes(scope);
  await started.create({ name: "shop", on: [[1], [2], [3]] });
  return started;
});

const shop = "/keyspaces/shop";
let requestCount = 0;

/** Each request goes to the next node. */
const ask = (request: string, body?: object) =>
  nodes().ask(1 + (requestCount++ % 3), request, body && { body: JSON.stringify(body) });

async function done(request: string, body?: object): Promise<Record<string, unknown>> {
  const answer = await ask(request, body);
  assert.ok(answer.status < 300, answer.text);
  return answer.text.startsWith("{") ? answer.json() : {};
}

const ready = (definition: string) =>
  until("the index is ready", 60_000, async () => {
    const status = await done(`PUT ${shop}/v1/indexes?${definition}`);
    return status["state"] === "ready" && status;
  });

async function keysOf(query: string, cursor = ""): Promise<string[]> {
  const page = await done(`GET ${shop}/v1/indexes/rows?${query}${cursor && `&cursor=${cursor}`}`);
  assert.not.ok("places" in page);
  const keys = (page["rows"] as JsonRow[]).map(({ key }) => key);
  const next = page["cursor"] as string | undefined;
  return next === undefined ? keys : [...keys, ...(await keysOf(query, next))];
}

const statesOf = async (prefix: string): Promise<string[]> =>
  ((await done(`GET ${shop}/v1/indexes?prefix=${prefix}`))["indexes"] as IndexStatus[]).map(
    ({ state }) => state,
  );

test("pages of shards are merged by value, although the shards have different ids for the index", async () => {
  await done(`PUT ${shop}/shards/1/v1/indexes?prefix=other/&fields=a`);
  const users = Array.from({ length: 30 }, (_, at) => ({
    key: `user/${10 + at}`,
    team: at % 2,
    score: (at * 7) % 11,
  }));
  await Promise.all(users.map((user) => done(`PUT ${shop}/v1/kv/${user.key}`, user)));
  await done(`PUT ${shop}/v1/kv/user/list`, []);
  const definition = "prefix=user/&fields=team,score";
  const { entries, skipped } = await ready(definition);
  assert.equal([entries, skipped], [30, 1]);

  users.sort((a, b) => a.team - b.team || a.score - b.score);
  assert.equal(
    await keysOf(`${definition}&limit=7&keys`),
    users.map(({ key }) => key),
  );
  const query = `${definition}&equals=[1]&start=2&end=9`;
  const some = users
    .filter(({ team, score }) => team === 1 && score >= 2 && score < 9)
    .map(({ key }) => key);
  assert.equal(await keysOf(`${query}&limit=2&reverse`), some.toReversed());
  assert.is((await done(`GET ${shop}/v1/indexes/rows?${query}&count`))["count"], some.length);
  const headers = { accept: "application/x-ndjson" };
  const { text } = await nodes().ask(1, `GET ${shop}/v1/indexes/rows?${query}`, { headers });
  assert.equal(
    text
      .trim()
      .split("\n")
      .map((line) => (JSON.parse(line) as JsonRow).key),
    some,
  );
});

test("a cursor with the longest key and four long texts fits into a request", async () => {
  const text = "😀".repeat(300);
  const keys = ["a", "b", "c"].map((name) => `long/${name}`.padEnd(2_048, "k"));
  for (const key of keys)
    await done(`PUT ${shop}/v1/kv/${key}`, { a: text, b: text, c: text, d: text });
  await ready("prefix=long/&fields=a,b,c,d");
  assert.equal(await keysOf("prefix=long/&fields=a,b,c,d&limit=1"), keys);
});

test("a cursor does not repeat the texts of `equals`, so it fits beside four long ones", async () => {
  const text = "😀".repeat(256);
  const keys = ["a", "b"].map((name) => `equal/${name}`.padEnd(2_048, "k"));
  for (const key of keys)
    await done(`PUT ${shop}/v1/kv/${key}`, { a: text, b: text, c: text, d: text });
  await ready("prefix=equal/&fields=a,b,c,d");
  const equals = encodeURIComponent(JSON.stringify([text, text, text, text]));
  assert.equal(await keysOf(`prefix=equal/&fields=a,b,c,d&limit=1&equals=${equals}`), keys);
});

test("an index that one shard lacks is incomplete, and queries fail until it is created again", async () => {
  const definition = "prefix=part/&fields=a";
  await ready(definition);
  await done(`DELETE ${shop}/shards/2/v1/indexes?${definition}`);
  assert.equal(await statesOf("part/"), ["incomplete"]);
  for (const more of ["", "&count"]) {
    const { status, field, shard } = (
      await ask(`GET ${shop}/v1/indexes/rows?${definition}${more}`)
    ).json();
    assert.equal([status, field, shard], [404, "index", 2]);
  }
  assert.is((await done(`PUT ${shop}/v1/indexes?${definition}`))["created"], true);
  await ready(definition);
  assert.equal(await keysOf(definition), []);
  for (const deleted of [1, 0])
    assert.equal(await done(`DELETE ${shop}/v1/indexes?${definition}`), { deleted });
  await until("the index is cleared", 60_000, async () => (await statesOf("part/")).length === 0);
});

test("an index within one shard key is ready on that shard alone", async () => {
  await ready("prefix=cart/ada/&fields=a");
  assert.equal(await statesOf("cart/"), ["ready"]);
  const other = (shardOfKey("cart/ada/", { shards: 3, depth: 2 }) + 1) % 3;
  assert.equal(await done(`GET ${shop}/shards/${other}/v1/indexes?prefix=cart/`), { indexes: [] });
});

test("rows have the deadlines and revisions that a listing shows", async () => {
  await ready("prefix=due/&fields=a");
  await done(`PUT ${shop}/v1/kv/due/a?ttl=10h`, { a: 1 });
  await done(`PUT ${shop}/v1/kv/due/b?expiresAt=${Date.now() + 20 * 3_600_000}`, { a: 2 });
  const rowsAt = async (target: string) =>
    ((await done(`GET ${shop}${target}`))["rows"] as JsonRow[]).map(({ ttlMs = 0, ...row }) => ({
      ...row,
      hours: Math.round(ttlMs / 3_600_000),
    }));
  const found = await rowsAt("/v1/indexes/rows?prefix=due/&fields=a");
  assert.equal(
    found.map(({ hours }) => hours),
    [10, 20],
  );
  assert.equal(found, await rowsAt("/v1/kv?prefix=due/"));
});

test("a late duplicate of a drop leaves the index that was created again", async () => {
  const definition = "prefix=late/&fields=a";
  const headers = { "Idempotency-Key": "drop-1" };
  for (const id of [1, 2]) {
    await ready(definition);
    const answer = await nodes().ask(id, `DELETE ${shop}/v1/indexes?${definition}`, { headers });
    assert.is(answer.json()["deleted"], 1, answer.text);
  }
  assert.equal(await statesOf("late/"), ["ready"]);
});

test("the error for a missing index ends with the command that creates it", async () => {
  for (const prefix of ["none/", "none/1/"]) {
    for (const more of ["", "&count", "&reverse"]) {
      const { text } = await ask(
        `GET ${shop}/v1/indexes/rows?prefix=${prefix}&fields=a&flat${more}`,
      );
      assert.match(text, `: kv index create ${prefix} a --flat --keyspace shop"`);
    }
  }
});

test("300 racing puts of 30 addresses leave 30 users, if the prefix has a whole shard key", async () => {
  const spread = await ask(`PUT ${shop}/v1/indexes?prefix=member/&fields=email&unique=true`);
  assert.match(spread.text, /400.*cross_shard.*not_applied/);
  assert.equal(await statesOf("member/"), []);
  const prefix = encodeURIComponent("{club}member/");
  await ready(`prefix=${prefix}&fields=email&unique=true`);
  const answers = await Promise.all(
    Array.from({ length: 300 }, (_, at) =>
      ask(`PUT ${shop}/v1/kv/${prefix}${at}`, { email: `${at % 30}@x` }),
    ),
  );
  const duplicates = answers.filter(({ text }) =>
    /"code":"duplicate".*"holder":"\{club\}member/.test(text),
  );
  const { count } = await done(`GET ${shop}/v1/kv?prefix=${prefix}&count`);
  assert.equal([duplicates.length, count], [270, 30]);
});

test("an index of an array spans shards, and is blocked if one shard is", async () => {
  const definition = "prefix=tagged/&fields=tags[]";
  const keys = Array.from({ length: 9 }, (_, at) => `tagged/${at}`);
  for (const key of keys) await done(`PUT ${shop}/v1/kv/${key}`, { tags: ["all", key] });
  await done(`PUT ${shop}/v1/kv/tagged/long`, { tags: Array.from({ length: 65 }, (_, at) => at) });
  await done(`PUT ${shop}/v1/indexes?${definition}`);
  await until(
    "the build is blocked",
    60_000,
    async () => (await statesOf("tagged/"))[0] === "blocked",
  );
  await done(`DELETE ${shop}/v1/kv/tagged/long`);
  await ready(definition);
  assert.equal(await keysOf(`${definition}&equals=["all"]&limit=2`), keys);
});

test.run();
