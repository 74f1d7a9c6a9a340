/** A node with one old key and many later ones, and the reads at the old revision. */

import * as assert from "uvu/assert";
import type { ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { putOthers, putsPerTransaction } from "./history-scene.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";

/** It sorts after most later keys, in their group. */
const oldKey = "other/9x";

/** Returns the revision at which the node had only the old key. */
export async function putLaterKeys(node: ClusterNode, keys: number): Promise<number> {
  const revision = await node.mustPut(oldKey, "1");
  let from = 0;
  const writer = async (): Promise<void> => {
    while (from < keys)
      await putOthers(node, { from: (from += putsPerTransaction), keys, value: "v" });
  };
  await Promise.all(Array.from({ length: 8 }, writer));
  return revision;
}

/** Commands, and what they print. */
export const readsAt = (revision: number, keys: number): [string, RegExp][] => [
  [`list --revision ${revision}`, /^other\/9x\W+1\n$/],
  [`count --revision ${revision}`, /^1\n$/],
  [`export --revision ${revision}`, /^\{"key":"other\/9x","value":"1".*\}\n$/],
  [
    `list --revision ${revision} --delimiter / -o json`,
    /^\{"rows":\[\],"prefixes":\["other\/"\],"more":false/,
  ],
  ["count", new RegExp(`^${keys + 1}\n$`)],
];

/** Returns what the command has printed on standard error. */
export async function checkRead(
  scope: Scope,
  node: ClusterNode,
  [line, output]: [string, RegExp],
): Promise<string> {
  const child = new KvProcess(scope, {
    name: `kv ${line}`,
    command: [...commandLineOf("executable"), ...line.split(" ")],
    environment: { KV_ENDPOINTS: `127.0.0.1:${node.httpPort}` },
  });
  const { code } = await child.endsWithin(300_000);
  assert.is(code, 0, `${line}: ${child.stderr}`);
  assert.match(child.stdout, output, `${line}: ${child.stdout}`);
  return child.stderr;
}
