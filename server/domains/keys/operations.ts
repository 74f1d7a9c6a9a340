/**
 * The operations and commands on keys: one key, ranges and folders, transactions, batches, watches, versions, and the paths for unstorage.
 *
 * Gets, puts, batches and transactions are most requests. So their declarations only describe them, and their handlers check
 * them by hand.
 */

import type { Declaration } from "../../api/operations/command.ts";
import { changeOperation, inPlaceOperations } from "./atomic.ts";
import { callBatch, queryBatch, readBatch, requestBatch, writeBatch } from "./batches.ts";
import { deleteBelow, keysBelow } from "./folder.ts";
import { inPlaceCommand } from "./in-place.ts";
import { delCommand, getCommand, putCommand, ttlCommand } from "./key-commands.ts";
import { historyCommand, keyHistory } from "./key-history.ts";
import { deleteOperation, getOperation, putOperation } from "./key.ts";
import { countCommand, delrangeCommand, listCommand, watchCommand } from "./range-commands.ts";
import { deleteRange, listRange } from "./range.ts";
import { txnCommand } from "./transaction-command.ts";
import { transactOperation } from "./transaction.ts";
import { unstorageOperations } from "./unstorage.ts";
import { watchKeys } from "./watch.ts";

export const keyDeclarations: readonly Declaration[] = [
  getOperation,
  putOperation,
  deleteOperation,
  changeOperation,
  keysBelow,
  deleteBelow,
  ...unstorageOperations,
  listRange,
  deleteRange,
  transactOperation,
  writeBatch,
  callBatch,
  requestBatch,
  readBatch,
  queryBatch,
  watchKeys,
  keyHistory,
  ...[putCommand, getCommand, delCommand, listCommand, countCommand].flat(),
  ...inPlaceOperations.flatMap(inPlaceCommand),
  ...[ttlCommand, delrangeCommand, watchCommand, historyCommand, txnCommand].flat(),
];
