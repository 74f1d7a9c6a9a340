/** An export has the definitions of the indexes of its keys, and an import creates these indexes. */

import { shardOfSelection } from "../../client/wire/shard-key.ts";
import { exitCodeOf, StartError } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { definitionText } from "../../server/domains/indexes/index-text.ts";
import { createIndex, listIndexes } from "../../server/domains/indexes/operations.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import type { RemoteStore } from "../remote/remote-store.ts";
import type { ExportedIndex } from "./export-boundaries.ts";

/** All indexes that can have keys with the prefix `exported`, and that the token may read. Throws a `StartError`. */
export async function indexesOf(store: RemoteStore, exported: string): Promise<ExportedIndex[]> {
  const sent = await sendOperation(await storeWith(store, exported), listIndexes, {});
  if (!sent.ok) {
    if (sent.code !== "forbidden") throw new StartError(sent.detail, exitCodeOf(sent));
    printStderr(`kv: left out: any indexes; they cannot be listed: ${renderLine(sent.detail)}`);
    return [];
  }
  return sent.answer.indexes
    .filter(({ state }) => state !== "dropping")
    .filter(({ prefix }) => prefix.startsWith(exported) || exported.startsWith(prefix))
    .map(({ prefix, fields, flat }) => ({ prefix, fields: [...fields], flat }));
}

/** An index that exists stays as it is. Throws a `StartError`. */
export async function createIndexes(
  store: RemoteStore,
  indexes: readonly ExportedIndex[],
): Promise<void> {
  for (const index of indexes) {
    const made = await sendOperation(store, createIndex, index);
    if (made.ok) continue;
    const problem = `the index ${definitionText(index)} of the export cannot be created: ${made.detail}`;
    throw new StartError(`${problem}; --skip-indexes imports only the keys`, exitCodeOf(made));
  }
}

/** The export of one shard must not wait for another shard. Each shard has all indexes of its keys. */
async function storeWith(store: RemoteStore, prefix: string): Promise<RemoteStore> {
  const shard = store.layout && shardOfSelection({ prefix }, store.layout);
  if (shard === null) return store;
  const found = await store.shards();
  return found.ok ? (found.stores[shard] ?? store) : store;
}
