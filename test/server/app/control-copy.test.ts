/** The tokens and the catalog that a node copies while it is left behind. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../server/app/domains.ts";
import { encodeJson } from "../../../server/protocol/peer-json.ts";
import { index } from "../../../server/raft/entry.ts";
import { controlScene, head } from "./control-scene.ts";

test("no older copy, snapshot or entry brings back a token or a catalog", async () => {
  const { apply, copyAt, state, world } = controlScene();
  await copyAt(3);
  await copyAt(2);
  world.sink?.replaced(index(1));
  apply(2);
  apply(3);
  assert.equal(state(), [0, 3]);
  apply(4);
  assert.equal(state(), [1, 4]);
});

test("a response that is malformed, or lacks changed rows, does not count", async () => {
  const { copy, world } = controlScene();
  for (world.response of [{}, { index: 5, digest: "other" }, { index: 5, digest: "", rows: 1 }])
    assert.equal([(await copy.refresh())?.code, copy.ageMs], ["stale", Infinity]);
});

test("only a member gets a copy, and only of the newest state", async () => {
  const { copy, world } = controlScene();
  const statusFor = async (incarnation: string, isTrusted = true) => {
    const body = encodeJson({ incarnation, digest: "" });
    return (await copy.executeRelayed({ ...head, isTrusted, body }))?.status;
  };
  assert.is(await statusFor("member"), 200);
  assert.is(await statusFor("member", false), undefined);
  assert.is(await statusFor("removed"), 503);
  world.isCurrent = false;
  assert.is(await statusFor("member"), 503);
});

test.run();
