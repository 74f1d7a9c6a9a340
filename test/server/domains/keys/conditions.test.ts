/** `If-Match` and `If-None-Match` on writes: done if and only if the row is one that is named. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { client } from "../../asker.ts";

const when = (name: string, value: string, body = "v"): RequestInit => ({
  body,
  headers: { [name]: value },
});

test("a put with the current ETag is done, with another it is 412 and names the current one", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "one" });
  assert.is((await ask("PUT", "/v1/kv/k", when("if-match", '"2"', "two"))).status, 200);
  const late = await ask("PUT", "/v1/kv/k", when("if-match", '"2"', "three"));
  assert.is(late.status, 412);
  const { code, outcome, revision } = late.json;
  assert.equal([code, outcome, revision], ["condition_failed", "not_applied", 3]);
  assert.is(late.headers.get("etag"), '"3"');
  assert.is((await ask("GET", "/v1/kv/k")).text, "two");
});

test("a put that must create does so once", async () => {
  const { ask } = client();
  assert.is((await ask("PUT", "/v1/kv/k", when("if-none-match", "*", "one"))).status, 201);
  const again = await ask("PUT", "/v1/kv/k", when("if-none-match", "*", "two"));
  assert.equal([again.status, again.headers.get("etag")], [412, '"2"']);
  assert.is(again.json["field"], "if-none-match");
  assert.is((await ask("GET", "/v1/kv/k")).text, "one");
});

test("a condition on a key that is not there has no ETag to name", async () => {
  const { ask } = client();
  for (const condition of ["*", '"1"']) {
    const answer = await ask("PUT", "/v1/kv/k", when("if-match", condition));
    assert.equal([answer.status, answer.headers.get("etag")], [412, null]);
    assert.is(answer.json["field"], "if-match");
  }
  assert.is((await ask("GET", "/v1/kv/k")).status, 404);
});

test("a row that went and came again is another one", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "one" });
  await ask("DELETE", "/v1/kv/k");
  await ask("PUT", "/v1/kv/k", { body: "one" });
  assert.is((await ask("PUT", "/v1/kv/k", when("if-match", '"2"'))).status, 412);
});

test("a delete honours conditions as a put does", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const other = await ask("DELETE", "/v1/kv/k", { headers: { "if-match": '"9"' } });
  assert.equal([other.status, other.headers.get("etag")], [412, '"2"']);
  assert.is(other.json["field"], "if-match");
  const right = await ask("DELETE", "/v1/kv/k", { headers: { "if-match": '"2"' } });
  assert.equal([right.status, right.json["deleted"]], [200, 1]);
});

test("both conditions have to hold", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const headers = { "if-match": "*", "if-none-match": '"2"' };
  const same = await ask("PUT", "/v1/kv/k", { body: "w", headers });
  assert.equal([same.status, same.json["field"]], [412, "if-none-match"]);
  await ask("PUT", "/v1/kv/k", { body: "v" });
  assert.is((await ask("PUT", "/v1/kv/k", { body: "w", headers })).status, 200);
});

test("a write with a list of ETags is done if one of them is current", async () => {
  const { ask } = client();
  const put = async (name: string, value: string) => {
    const { status, headers, json } = await ask("PUT", "/v1/kv/k", when(name, value));
    return [status, headers.get("etag"), json["field"]];
  };
  await ask("PUT", "/v1/kv/k", { body: "v" });
  assert.equal(await put("if-match", '"2", "6"'), [200, '"3"', undefined]);
  assert.equal(await put("if-match", '"2" ,, "6",'), [412, '"3"', "if-match"]);
  assert.equal(await put("if-none-match", '"2","3"'), [412, '"3"', "if-none-match"]);
  assert.equal(await put("if-none-match", '"2", "6"'), [200, '"6"', undefined]);
  const deleted = await ask("DELETE", "/v1/kv/k", { headers: { "if-match": '"4", "6"' } });
  assert.equal([deleted.status, deleted.json["deleted"]], [200, 1]);
  assert.equal(await put("if-match", '"4", "6"'), [412, null, "if-match"]);
});

test("a list of ETags and another condition have to hold together", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const statusOf = async (match: string, noneMatch: string): Promise<number> => {
    const headers = { "if-match": match, "if-none-match": noneMatch };
    return (await ask("DELETE", "/v1/kv/k", { headers })).status;
  };
  for (const noneMatch of ["*", '"2"', '"6", "2"']) {
    assert.is(await statusOf('"2", "3"', noneMatch), 412, noneMatch);
  }
  assert.is(await statusOf('"2", "3"', '"3", "4"'), 200);
});

test("a list of ETags goes with an idempotency key", async () => {
  const { ask, store } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const headers = { "if-match": '"2", "3"', "idempotency-key": "a" };
  for (let nth = 0; nth < 2; nth++) {
    const { status, json } = await ask("PUT", "/v1/kv/k", { body: "w", headers });
    assert.equal([status, json["revision"]], [200, 3]);
  }
  assert.is(store.rows.get("k")?.revision, 3);
});

test("If-Match compares strongly, If-None-Match weakly, and a foreign ETag matches nothing", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const statusOf = async (name: string, tag: string): Promise<number> =>
    (await ask("PUT", "/v1/kv/k", when(name, tag))).status;
  for (const tag of ['W/"2"', '"a"', '"02"', '"9999999999999999"', '"a,b", W/"2"', '""']) {
    assert.is(await statusOf("if-match", tag), 412, tag);
  }
  assert.is(await statusOf("if-none-match", 'W/"2"'), 412);
  assert.is(await statusOf("if-none-match", '"a"'), 200);
});

test("a write with weak ETags alone is told to use a strong one", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const detail = async (tag: string): Promise<string> =>
    String((await ask("PUT", "/v1/kv/k", when("if-match", tag))).json["detail"]);
  assert.match(await detail('W/"2"'), /use a strong one, without W\/: the current ETag is "2"/);
  assert.match(await detail('"8"'), /^the key has revision 2/);
});

test("a read with If-Match is answered if the ETag is current", async () => {
  const { ask } = client();
  await ask("PUT", "/v1/kv/k", { body: "v" });
  const get = async (tag: string, more: Record<string, string> = {}) => {
    const { status, headers } = await ask("GET", "/v1/kv/k", {
      headers: { "if-match": tag, ...more },
    });
    return [status, headers.get("etag")];
  };
  for (const tag of ['"2"', "*", '"3", "2"']) assert.equal(await get(tag), [200, '"2"'], tag);
  for (const tag of ['"3"', 'W/"2"']) assert.equal(await get(tag), [412, '"2"'], tag);
  assert.equal(await get('"2"', { "if-none-match": '"2"' }), [304, '"2"']);
  assert.equal(await get("1"), [400, null]);
  assert.is((await ask("GET", "/v1/kv/none", { headers: { "if-match": "*" } })).status, 404);
});

test("conditions on dates are ignored: a row has none", async () => {
  const { ask } = client();
  const since = "Sat, 29 Oct 1994 19:43:31 GMT";
  const headers = { "if-unmodified-since": since, "if-modified-since": since };
  assert.is((await ask("PUT", "/v1/kv/k", { body: "v", headers })).status, 201);
  assert.is((await ask("GET", "/v1/kv/k", { headers })).status, 200);
  assert.is((await ask("DELETE", "/v1/kv/k", { headers })).status, 200);
});

test("a condition that is malformed is refused by name, and nothing is written", async () => {
  const { ask, store } = client();
  const long = Array.from({ length: 129 }, (_, at) => `"${at}"`).join();
  for (const name of ["if-match", "if-none-match"]) {
    for (const text of ["1", '"1', '"1" "2"', '*, "1"', 'w/"1"', "", long]) {
      const { status, json } = await ask("PUT", "/v1/kv/k", when(name, text));
      assert.equal([status, json["field"], json["outcome"]], [400, name, "not_applied"], text);
    }
  }
  assert.is(store.writes, 0);
});

test.run();
