/** The token of the client: which requests carry it, and what happens when a node refuses it. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../client/client.ts";
import { simulateTimeInEachTest } from "../fake-time.ts";
import { kvErrorOf } from "./errors.ts";
import { fakeClient, problem, written } from "./fake-server.ts";

simulateTimeInEachTest();

test("a refused token is asked for again, and the call goes on with the new one", async () => {
  let version = 1;
  let questions = 0;
  const token = async (): Promise<string> => {
    questions++;
    return `t${version}`;
  };
  const { kv, asked } = fakeClient(
    ({ headers }) =>
      headers.get("authorization") === `Bearer t${version}`
        ? written(7)
        : problem(401, "unauthorized"),
    { token },
  );
  assert.equal(await kv.put("k", "v"), { revision: 7 });
  assert.is(questions, 1);
  version = 2;
  await Promise.all([kv.put("k", "v"), kv.get("k"), kv.put("l", "v")]);
  assert.is(questions, 2, "calls that are refused together ask once");
  assert.is(asked.at(-1)?.headers.get("authorization"), "Bearer t2");
});

test("a call with a wrong token fails at once, and says so", async () => {
  for (const token of ["t", () => "t"]) {
    const { kv, asked } = fakeClient(() => problem(401, "unauthorized"), { token });
    const error = await kvErrorOf(kv.put("k", "v"));
    assert.equal([error.code, error.status, error.outcome], ["unauthorized", 401, "not_applied"]);
    assert.is(asked.length, 1);
  }
});

test("answers in plain text, as those of Deno KV databases, ask for a new token and say why", async () => {
  const text = (status: number, said: string): Response => {
    const headers = { "content-type": "text/plain; charset=utf-8", "www-authenticate": "Bearer" };
    return new Response(said, { status, headers });
  };
  let version = 1;
  const { kv } = fakeClient(
    ({ headers }) =>
      headers.get("authorization") === "Bearer t2"
        ? text(403, 'token "app" may not write all of these keys')
        : text(401, "this token is not valid"),
    { token: () => `t${version++}` },
  );
  const call = { method: "POST", path: "/deno/blog/v2/atomic_write", body: "" } as const;
  const error = await kvErrorOf(kv.request(call));
  assert.is(error.status, 403);
  assert.match(error.message, 'with status 403: token "app" may not write all of these keys');
});

test("a watch with a wrong token ends, and does not try again for ever", async () => {
  const { kv, asked } = fakeClient(() => problem(401, "unauthorized"), { token: "t" });
  const error = await kvErrorOf(kv.watch({ prefix: "" }).next());
  assert.is(error.code, "unauthorized");
  assert.is(asked.length, 1);
});

test("a token that no header can hold is rejected before anything is sent", async () => {
  assert.throws(() => connect("one:1", { token: "two words" }), /printable/);
  const { kv, asked } = fakeClient(() => written(7), { token: () => "line\n" });
  assert.is((await kvErrorOf(kv.get("k"))).field, "token");
  assert.is(asked.length, 0);
});

test.run();
