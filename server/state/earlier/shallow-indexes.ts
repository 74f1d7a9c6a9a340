/**
 * Indexes before the feature `release-3`. A plain index skips a value with more than 64 levels, and a strict index rejects it.
 * A unique index takes an array or an object in its field as null. A keyspace has at most 64 indexes, of any size.
 */

import { isUtf8 } from "node:buffer";
import { objectIn, withoutLevelsBelow } from "../../domains/indexes/state/field-encoding.ts";
import type { IndexRules } from "../../domains/indexes/state/strict-indexes.ts";

const depthMax = 64;

const hasIndexedDepth = (value: Uint8Array): boolean =>
  withoutLevelsBelow(value, depthMax) === value;

/** Whether a value is text that begins like JSON, and has more than `depthMax` levels. */
const isTooDeep = (value: Uint8Array): boolean =>
  !hasIndexedDepth(value) && isUtf8(value) && /^\s*[[{]/.test(new TextDecoder().decode(value));

export const shallowIndexRules: IndexRules = {
  limits: { countMax: 64, bytesMax: Infinity },
  objectIn: (value) => (hasIndexedDepth(value) ? objectIn(value) : null),
  queueNames: undefined,
  unreadable: (_, { value, object }) =>
    object === null && isTooDeep(value) ? { reason: "tooDeep", numbers: [BigInt(depthMax)] } : null,
};
