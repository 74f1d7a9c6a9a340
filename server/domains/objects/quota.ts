/**
 * The writes of objects while space is short (`server/state/keys/quota-rules.ts`). An object must be able to expire, and to be deleted.
 * Its writes are ordinary transactions, so only the form of their keys (`client/objects/`) tells their purpose.
 */

import { areEqualBytes, type Row } from "../../state/commands/row.ts";
import {
  upkeepBytesMax,
  type ChangedRows,
  type QuotaRules,
  type TriedWrite,
  type WritePurpose,
} from "../../state/keys/quota-rules.ts";
import { rowSize } from "../../state/keys/row-sizes.ts";

/** Whether the row lets one node at a time run a method that may end its process (`node/service/guard/`). */
export const isMethodLock = ({ key, expiresMs, value }: Row): boolean =>
  expiresMs !== undefined && value.byteLength <= 16 && /^[^/]+\/\/\/(?:slow\/|trial\.)/.test(key);

export const objectQuota: QuotaRules = {
  ofGrowth: purposeOfGrowth,
  ofReplacement(write) {
    const { rows, conditionKeys, written } = write;
    if (conditionKeys.some((key) => isTombstone(rows.get(key)))) return "dismantles";
    if (written.some(isTombstone)) return "dismantles";
    return isNote(write) ? "upkeep" : null;
  },
  isLock: isMethodLock,
  // The result of a call with an idempotency key.
  isStoredResult: ({ key, expiresMs }) => expiresMs !== undefined && /^[^/]+\/\/[^/]+\//.test(key),
};

/** A call that sets an expiry may make the state this much larger, as a counter of visits does. */
const stateSlackBytes = 16;

function purposeOfGrowth(write: TriedWrite): WritePurpose | null {
  const { written, removedKeys, createdKeys, rowGrowth } = write;
  // The record of a deleted field may be larger than that field.
  if (rowGrowth < growthOfDeletedFields(write)) return "upkeep";
  if (rowGrowth > upkeepBytesMax) return null;
  const marked = written.find(isTombstone);
  if (marked !== undefined) return createdKeys.includes(marked.key) ? "neutral" : "dismantles";
  if (isNote(write)) return "upkeep";
  const expiry = written.filter(({ key }) => isOfDeletion(key));
  if (expiry.length === 0 || !createdKeys.every(isOfDeletion)) return null;
  // An object that exists gets an expiry, or a later one.
  const isFirst = createdKeys.length > removedKeys.length;
  const expiryBytes = isFirst ? expiry.reduce((bytes, row) => bytes + rowSize(row), 0) : 0;
  if (rowGrowth > expiryBytes + stateSlackBytes) return null;
  return isFirst ? "upkeep" : "neutral";
}

function growthOfDeletedFields({ rows, written }: TriedWrite): number {
  let growth = 0;
  for (const row of written.filter(({ key }) => isOfDeletedFields(key))) {
    const before = rows.get(row.key);
    growth += rowSize(row) - (before === null ? 0 : rowSize(before));
  }
  return growth;
}

/** Whether the write only changes pending calls that exist: it notes a delivery, a failed try or a later time. */
const isNote = ({ written, createdKeys, removedKeys }: ChangedRows): boolean =>
  written.length > 0 &&
  createdKeys.length <= removedKeys.length &&
  written.every(({ key }) => isPendingCall(key));

const tombstone = new TextEncoder().encode('"kv:deleting"');

/** Whether the row takes the place of an object's state while the keys of that object are removed. */
const isTombstone = (row: Row | null): boolean =>
  row !== null && areEqualBytes(row.value, tombstone);

/** Whether the key belongs to an alarm, a message or a deletion. */
const isPendingCall = (key: string): boolean => /^[^/]+\/\/\//.test(key);

/** Whether the key belongs to the deletion or the expiry of an object. */
const isOfDeletion = (key: string): boolean => isPendingCall(key) && key.endsWith("/deletion/");

/** Whether the key records the fields of `initial` that methods have deleted from a state. */
const isOfDeletedFields = (key: string): boolean =>
  key.endsWith("}/deleted") && /^(.+)\{\1\}\/deleted$/s.test(key);
