/** The messages that copy tokens and catalog, with changed bytes: none ends a node, and a rejected copy changes nothing. */

import * as assert from "uvu/assert";
import { tokenKeyStart } from "../../server/api/access/token-table.ts";
import { encodeJson } from "../../server/protocol/peer-json.ts";
import { catalogPrefix } from "../../server/state/catalog/catalog-command.ts";
import { controlScene, head } from "../server/app/control-scene.ts";
import { sampleShard } from "../server/state/catalog-state.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

export async function checkControlCopy(tape: Tape): Promise<void> {
  const { apply, copy, state, world } = controlScene();
  const encoded = (json: object) =>
    tape.once(4) ? mutate(encodeJson(json), tape) : encodeJson(json);
  const row = (key: string, json: object) => {
    return { key, revision: 3, value: Buffer.from(encoded(json)).toString("base64") };
  };
  const question = encoded({ incarnation: "member", digest: "" });
  const answer = await copy.executeRelayed({ ...head, isTrusted: true, body: question });
  if (answer?.status === 200) assert.ok(Buffer.from(question).includes("member"));

  apply(2);
  const rows = {
    tokens: ["a", "b"].map((id) => row(`${tokenKeyStart}${id}\0${id}`, { v: 1, name: id })),
    catalog: [
      row(`${catalogPrefix}head`, { plans: 3 }),
      row(`${catalogPrefix}shard/1`, sampleShard(1)),
    ],
  };
  world.response = encoded({ index: 3, digest: "", rows });
  const [failure, after] = [await copy.refresh(), state()];
  assert.ok(Number.isSafeInteger(copy.index) && copy.index >= 1);
  if (failure !== null) assert.equal([after, copy.ageMs], [[1, 2], Infinity]);
}
