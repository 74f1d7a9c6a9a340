/** Reads at an old revision pass the later keys in several requests. `npm run soak -- later-keys` has 700,000 keys. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { checkRead, putLaterKeys, readsAt } from "./later-keys.ts";
import { scenario } from "./scope.ts";

/** More than one page passes. */
const keys = 14_000;

scenario("list, count and export go on after an empty page", async (scope) => {
  const node = await (await Cluster.start(scope, { size: 1 })).leader();
  const revision = await putLaterKeys(node, keys);
  const read = async (query: string) =>
    (await node.ask("GET", `/v1/kv?revision=${revision}${query}`, { timeoutMs: 60_000 })).json();
  const [page, part, whole] = [await read(""), await read("&count&partial"), await read("&count")];
  assert.equal([page["rows"], typeof page["cursor"]], [[], "string"]);
  assert.equal([part["count"], typeof part["cursor"]], [0, "string"]);
  assert.equal(whole, { count: 1, revision });
  for (const command of readsAt(revision, keys)) await checkRead(scope, node, command);
});

test.run();
