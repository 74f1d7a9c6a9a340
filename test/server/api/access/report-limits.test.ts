/** A token for backups writes only a limited amount of reports. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Rights } from "../../../../server/store/tokens.ts";
import { client } from "../../asker.ts";

async function sceneOf(rights: Rights) {
  const { ask, store } = client();
  const time = { ms: 0 };
  store.waits.nowMs = () => time.ms;
  const made = await store.tokens.create({ name: "copy", rights });
  assert.ok(made.ok);
  const headers = { authorization: `Bearer ${made.text}`, "content-type": "application/json" };
  const send = (method: string, name: string, body?: object) =>
    ask(method, `/v1/elections/kv-archive%2F${name}`, {
      headers,
      body: body ? JSON.stringify(body) : null,
    });
  const enter = (name: string, more = {}) => send("POST", name, { ttl: "1d", value: "v", ...more });
  const first = `first?token=${Number((await enter("first")).json["token"])}`;
  return {
    time,
    enter,
    proclaim: (value = "v") => send("PUT", first, { value }),
    resign: () => send("DELETE", first),
  };
}

/** Sends `count` requests at once, and returns how many have succeeded. */
async function accepted(count: number, send: (at: number) => Promise<{ status: number }>) {
  const responses = await Promise.all(Array.from({ length: count }, (_, at) => send(at)));
  return responses.filter(({ status }) => status < 300).length;
}

const large = "v".repeat(8_193);

test("at the maximum number of reports, only a new archive is rejected", async () => {
  const { enter, proclaim, resign } = await sceneOf({ backup: true });
  assert.is(await accepted(100, (at) => enter(`a${at}`)), 63);
  assert.match((await enter("new")).text, "kv archive forget");
  for (const send of [() => proclaim(), resign, () => enter("first")])
    assert.is(await accepted(1, send), 1);
});

test("a report has at most 8 KiB, and does not wait", async () => {
  const { enter, proclaim } = await sceneOf({ backup: true });
  assert.is((await proclaim(large.slice(1))).status, 200);
  assert.match((await proclaim(large)).text, "at most 8192 bytes");
  assert.match((await enter("new", { value: large })).text, "at most 8192 bytes");
  assert.match((await enter("new", { wait: "1s" })).text, "cannot wait");
});

test("too frequent reports are rejected until the next period", async () => {
  const { proclaim, resign, time } = await sceneOf({ backup: true });
  assert.is(await accepted(650, () => proclaim()), 639);
  assert.is((await resign()).json["code"], "overloaded");
  time.ms += 10_000;
  assert.is((await proclaim()).status, 200);
});

test("a token that may write these names has no such limits", async () => {
  for (const rights of [{ admin: true }, { backup: true, write: ["kv-archive/"] }]) {
    const { enter, proclaim } = await sceneOf(rights);
    assert.is(await accepted(70, (at) => enter(`a${at}`, { value: large })), 70);
    assert.is(await accepted(650, () => proclaim()), 650);
  }
});

test.run();
