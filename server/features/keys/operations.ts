/** The operations on keys: one key, ranges and folders, transactions, batches, watches, and the paths for unstorage. */

import type { Declaration } from "../../api/operations/command.ts";
import { inPlaceOperations } from "./atomic.ts";
import { readBatch, writeBatch } from "./batches.ts";
import { deleteBelow, keysBelow } from "./folder.ts";
import { changeInPlace } from "./in-place.ts";
import { deleteOperation, getOperation, putOperation } from "./key.ts";
import { deleteRange, listRange } from "./range.ts";
import { transactOperation } from "./transaction.ts";
import { unstorageOperations } from "./unstorage.ts";
import { watchKeys } from "./watch.ts";

export const keyDeclarations: readonly Declaration[] = [
  ...[getOperation, putOperation, deleteOperation, changeInPlace(inPlaceOperations)],
  ...[keysBelow, deleteBelow, ...unstorageOperations],
  ...[listRange, deleteRange, transactOperation, writeBatch, readBatch, watchKeys],
];
