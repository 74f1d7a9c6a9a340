/**
 * A token for `app/` neither sees nor changes anything else, whatever it asks. The requests are drawn: every operation of
 * `/openapi.json`, with names from inside and outside of its prefix in all places.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock } from "../../../../node/process/system.ts";
import type { Rights } from "../../../../server/store/tokens.ts";
import { Random } from "../../../raft/random.ts";
import { TestStore } from "../../test-store.ts";
import { appOf } from "../../raw-http.ts";
import { documentOf, type DescribedOperation } from "./described-operations.ts";
import { fastClock, fastJobs } from "./fast-clock.ts";
import { JsonSource } from "./odd-values.ts";
import { requestOf } from "./valid-requests.ts";

const seed = 22;
const drawsOfOperation = 60;
/** Its operations and conditions have many forms. */
const drawsOfTransaction = 2_000;

/** Each value outside of the prefix is this, and some names have it. No request contains it. */
const hidden = "hidden-value";
/** Names outside of the prefix begin with it. */
const outside = "other";

const names = [
  ...["app/k", "app/l", "app/", "app", "a", "", "1", "~", "\0"],
  ...[`${outside}/k`, `${outside}/`, outside, `app/../${outside}/k`],
];
const encoded = (text: string): string => encodeURIComponent(text);

/** A store with data outside of `app/`, and a token with these rights. */
async function scene(rights: Rights) {
  const store = new TestStore({ timers: fastClock });
  store.timeMs = systemClock.wallMs();
  const app = appOf(store, {
    ...fastJobs(store),
    onBug: (error) => assert.unreachable(String(error)),
  });
  const value = new TextEncoder().encode(hidden);
  const open = (method: string, path: string, body: object) =>
    app.request(`http://localhost${path}`, {
      ...{ method, body: JSON.stringify(body) },
      headers: { "content-type": "application/json" },
    });
  await store.put("app/k", new Uint8Array([1]));
  for (const name of [`${outside}/k`, `${outside}/${hidden}`]) {
    await store.put(name, value);
    await store.ports.indexes.create({ prefix: name, fields: [hidden], flat: false });
    const made = [
      await open("POST", `/v1/jobs/${encoded(name)}`, { value: hidden }),
      await open("POST", `/v1/elections/${name}`, { ttl: "1h", value: hidden }),
      await open("POST", `/v1/locks/${name}`, { ttl: "1h" }),
      await open("POST", "/v1/series", { values: [{ name, value: 1 }] }),
    ];
    assert.ok(
      made.every(({ ok }) => ok),
      name,
    );
  }
  await store.put(`${outside}/json`, new TextEncoder().encode(JSON.stringify({ a: 1, hidden })));
  for (const prefix of ["", "app/", `${outside}/`])
    await store.ports.indexes.create({ prefix, fields: ["a"], flat: false });
  const admin = await store.tokens.create({ name: hidden, rights: { admin: true } });
  const token = await store.tokens.create({ name: "shop", rights });
  if (!admin.ok || !token.ok) throw new Error("the store makes tokens");
  return { store, app, authorization: `Bearer ${token.text}` };
}

/** The beginning of an answer, which may have no end. */
async function beginningOf({ body }: Response): Promise<string> {
  if (body === null) return "";
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  for (;;) {
    const idle = new Promise<null>((resolve) => setTimeout(() => resolve(null), 20));
    const next = await Promise.race([reader.read(), idle]);
    if (next === null || next.done) break;
    text += decoder.decode(next.value, { stream: true });
  }
  void reader.cancel().catch(() => {});
  return text;
}

function drawRequest(operation: DescribedOperation, random: Random, source: JsonSource) {
  const { method, template, operationId, parameters = [], requestBody } = operation;
  const { headers = {}, query: validQuery = "", body: validBody } = requestOf(operationId);
  const path = template.replaceAll(/\{\w+\}/g, () => encoded(random.pick(names)));
  const query = new URLSearchParams(validQuery);
  const more: Record<string, string> = {};
  for (const { name, in: place, schema = {} } of parameters) {
    if (place === "query" && random.below(4) === 0)
      query.set(name, String(JSON.parse(source.draw(schema, 0))));
    if (place === "header" && random.below(16) === 0) more[name] = '"1"';
  }
  const [content] = Object.entries(requestBody?.content ?? {});
  const [type = "text/plain", { schema = {} } = {}] = content ?? [];
  const valid = typeof validBody === "string" ? validBody : JSON.stringify(validBody ?? {});
  const body = type.includes("json")
    ? source.draw(schema, 0)
    : valid.replaceAll("app/k", random.pick(names));
  return {
    target: `${path}?${query}`,
    init: {
      method,
      headers: { "content-type": type, ...headers, ...more },
      ...(method === "GET" || method === "HEAD" ? {} : { body }),
    },
  };
}

const outsideRows = ({ rows }: TestStore): string =>
  [...rows.values()]
    .filter(({ key }) => key.includes(outside) && !key.includes("app/"))
    .map(({ key, revision }) => `${revision} ${JSON.stringify(key)}`)
    .join("\n");

for (const rights of [{ write: ["app/"] }, { read: ["app/"] }, { watch: ["app/"] }]) {
  test(`a token with ${JSON.stringify(rights)} reaches nothing outside of its prefix`, async () => {
    const random = new Random(seed);
    const { operations, find } = await documentOf();
    const source = new JsonSource(random, find, names);
    const { store, app, authorization } = await scene(rights);
    const before = outsideRows(store);
    assert.ok(before.split("\n").length > 5, before);
    let served = 0;
    for (const operation of operations) {
      const isTransaction = operation.operationId === "transact";
      const draws = isTransaction ? drawsOfTransaction : drawsOfOperation;
      for (let count = 0; count < draws; count++) {
        const { target, init } = drawRequest(operation, random, source);
        const headers = { ...init.headers, authorization };
        const request = new Request("http://localhost/", { ...init, headers });
        const response = await app.fetch(request, { target });
        const what = `${init.method} ${target} ${"body" in init ? init.body : ""}`;
        const text = await beginningOf(response);
        if (response.ok) served++;
        assert.not.match(text, hidden, what);
        assert.is(outsideRows(store), before, what);
      }
    }
    assert.ok(served > 500, `${served} requests were served`);
  });
}

test.run();
