/** A request that changes a job of another queue needs the right on that queue: the cancellation of a parent, and the start of an output. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { asJson } from "../../asker.ts";
import { fastClient } from "./fast-clock.ts";

async function wideAndNarrow() {
  const { ask, store } = fastClient();
  const askerWith = async (name: string, write: string[]) => {
    const made = await store.tokens.create({ name, rights: { read: ["q/", "kids/"], write } });
    assert.ok(made.ok);
    const authorization = `Bearer ${made.text}`;
    return (method: string, path: string, body?: object) => {
      const init: RequestInit = body ? asJson(body) : {};
      const headers = { ...(init.headers as Record<string, string>), authorization };
      return ask(method, path, { ...init, headers });
    };
  };
  return [await askerWith("wide", ["q/", "kids/"]), await askerWith("narrow", ["q/"])] as const;
}

test("without the right on a queue, no stream becomes the output of its job", async () => {
  const [wide, narrow] = await wideAndNarrow();
  await wide("POST", "/v1/jobs/kids", { value: "v" });
  const { token } = (await wide("POST", "/v1/jobs/kids/take", {})).json["job"] as { token: string };
  const restart = { op: "restartStream", stream: "q/reply" };
  const txn = { if: [{ queue: "kids", token }], then: [{ ...restart, owner: "step" }] };
  assert.is((await narrow("POST", "/v1/txn", txn)).status, 403);
  assert.is((await wide("POST", "/v1/txn", txn)).status, 200);
  const { status, json } = await wide("POST", "/v1/txn", { ...txn, then: [restart] });
  assert.equal([status, json["field"]], [400, "then[0].owner"]);
});

test("without the right on the children, a cancellation changes nothing", async () => {
  const [wide, narrow] = await wideAndNarrow();
  await wide("POST", "/v1/jobs/q", { value: "v", id: "j" });
  const { token } = (await wide("POST", "/v1/jobs/q/take", {})).json["job"] as { token: string };
  const step = { op: "putStep", queue: "q", token, kind: "children", name: "a", at: 0, total: 1 };
  await wide("POST", "/v1/txn", { then: [step, { op: "addJob", queue: "kids", value: "v" }] });
  const path = "/v1/jobs/q/job?id=j&running=true";
  const { status, json } = await narrow("DELETE", path);
  assert.equal([status, json["outcome"]], [403, "not_applied"]);
  const then = [{ op: "cancelJob", queue: "q", id: "j" }];
  const others = [
    { op: "cancelJob", children: false },
    { op: "signalJob", name: "go" },
  ];
  for (const each of [...then, ...others.map((other) => ({ ...other, queue: "kids", id: "j" }))])
    assert.is((await narrow("POST", "/v1/txn", { then: [each] })).status, 403);
  assert.equal((await narrow("GET", `/v1/jobs/q/lost?tokens=${token}`)).json["lost"], []);
  assert.is((await narrow("DELETE", `${path}&children=false`)).json["cancelled"], true);
  assert.is((await wide("GET", "/v1/jobs/kids")).json["due"], 1);
});

test.run();
