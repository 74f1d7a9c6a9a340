/**
 * An export has the definitions of the indexes of its keys, and an import creates these indexes. A *strict* index, which is unique
 * or has `[]`, can reject a value. So it is built after the keys: a duplicate then blocks the build, and no key is left out.
 */

import { shardOfSelection } from "../../client/wire/shard-key.ts";
import { exitCodeOf, StartError } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { untilBuilt } from "../../server/domains/indexes/routes/commands.ts";
import { definitionText } from "../../server/domains/indexes/store/index-text.ts";
import { createIndex, listIndexes } from "../../server/domains/indexes/routes/operations.ts";
import { ownToken } from "../../server/domains/tokens/operations.ts";
import { isStrict } from "../../server/domains/indexes/state/field-index.ts";
import { isSameIndex } from "../../server/domains/indexes/state/index-list.ts";
import type { Failure } from "../../server/store/failure.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import type { IndexStatus } from "../../server/domains/indexes/store/index-port.ts";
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
    .map(({ prefix, fields, flat, unique }) => ({
      prefix,
      fields: [...fields],
      flat,
      ...(unique === true && { unique }),
    }));
}

/** Creates the indexes that reject no value, and checks that the others can be created later. Throws a `StartError`. */
export async function prepareIndexes(
  store: RemoteStore,
  indexes: readonly ExportedIndex[],
): Promise<void> {
  for (const index of indexes.filter(isStrict)) {
    const obstacle = await obstacleOf(store, index);
    if (obstacle !== null) throw notCreated(index, obstacle);
  }
  for (const index of indexes.filter((each) => !isStrict(each))) await create(store, index);
}

/** Call it after the keys are stored. Throws a `StartError`. */
export async function buildStrictIndexes(
  store: RemoteStore,
  indexes: readonly ExportedIndex[],
): Promise<void> {
  const statuses: IndexStatus[] = [];
  // A blocked build must not leave the keys of other indexes unprotected.
  for (const index of indexes.filter(isStrict)) statuses.push(await create(store, index));
  let first: StartError | undefined;
  for (const status of statuses) {
    const built = await untilBuilt(store, status, { signal: undefined, tell: undefined });
    if (built.ok) continue;
    const problem = `the index ${definitionText(status)} of the export is not ready: ${built.detail}`;
    const advice =
      "the keys were imported, but no jobs or messages; change the value, and continue with --if-absent";
    if (first === undefined) first = new StartError(`${problem}; ${advice}`, exitCodeOf(built));
    else printStderr(`kv: ${renderLine(problem)}`);
  }
  if (first !== undefined) throw first;
}

/** An index that exists stays as it is. */
async function create(store: RemoteStore, index: ExportedIndex): Promise<IndexStatus> {
  const made = await sendOperation(store, createIndex, index);
  if (!made.ok) throw notCreated(index, made);
  return made.answer;
}

type Obstacle = Pick<Failure, "code" | "detail">;

function notCreated(index: ExportedIndex, obstacle: Obstacle): StartError {
  const problem = `the index ${definitionText(index)} of the export cannot be created: ${obstacle.detail}`;
  return new StartError(`${problem}; --skip-indexes imports only the keys`, exitCodeOf(obstacle));
}

/** Null if no reason is known why the nodes would reject the index. */
async function obstacleOf(store: RemoteStore, index: ExportedIndex): Promise<Obstacle | null> {
  const { prefix, unique } = index;
  if (unique === true && store.layout && shardOfSelection({ prefix }, store.layout) === null)
    return { code: "cross_shard", detail: "with shards, its prefix needs a whole shard key" };
  const caller = await sendOperation(store, ownToken, {});
  const token = caller.ok ? caller.answer.token : null;
  if (token === null || token.rights.admin === true) return null;
  const listed = await sendOperation(store, listIndexes, { prefix });
  if (!listed.ok) return listed;
  const exists = listed.answer.indexes.some(
    (each) => each.state !== "dropping" && isSameIndex(each, index),
  );
  return exists ? null : { code: "forbidden", detail: "a new index needs the right admin" };
}

/** The export of one shard must not wait for another shard. Each shard has all indexes of its keys. */
async function storeWith(store: RemoteStore, prefix: string): Promise<RemoteStore> {
  const shard = store.layout && shardOfSelection({ prefix }, store.layout);
  if (shard === null) return store;
  const found = await store.shards();
  return found.ok ? (found.stores[shard] ?? store) : store;
}
