/** An export has no indexes, so it prints the commands that create them. */

import { sendOperation } from "../../server/api/operations/sending.ts";
import { creationCommand } from "../../server/features/indexes/index-text.ts";
import { listIndexes } from "../../server/features/indexes/operations.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import { shardOfSelection } from "../../client/wire/shard-key.ts";
import type { RemoteStore } from "../remote/remote-store.ts";

/** The lines about all indexes that can have keys with the prefix `exported`. */
export async function indexCommands(store: RemoteStore, exported: string): Promise<string[]> {
  const sent = await sendOperation(await storeWith(store, exported), listIndexes, {});
  if (!sent.ok)
    return [`kv: left out: any indexes; they cannot be listed: ${renderLine(sent.detail)}`];
  const commands = sent.answer.indexes
    .filter(({ state }) => state !== "dropping")
    .filter(({ prefix }) => prefix.startsWith(exported) || exported.startsWith(prefix))
    .map((index) => `  ${creationCommand(index)}`);
  return commands.length === 0
    ? []
    : [
        "kv: left out: indexes; create them after the import, with its --endpoints and --keyspace:",
        ...commands,
      ];
}

/** The export of one shard must not wait for another shard. Each shard has all indexes of its keys. */
async function storeWith(store: RemoteStore, prefix: string): Promise<RemoteStore> {
  const shard = store.layout && shardOfSelection({ prefix }, store.layout);
  if (shard === null) return store;
  const found = await store.shards();
  return found.ok ? (found.stores[shard] ?? store) : store;
}
