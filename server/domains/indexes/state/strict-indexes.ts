/**
 * A *strict* index is unique, or has an array field. Unlike other indexes, it can reject a write:
 *
 * | reason | the value |
 * |---|---|
 * | `duplicate` | has a *claim* of another key, its *holder*. A claim is an entry of a unique index without a null |
 * | `tooManyElements` | would get more than `indexElementsMax` entries |
 * | `uncomparable` | has an array or an object in a field of a unique index, which would count as null and never collide |
 * | `keyOfQueue` | would have an entry, but the index still omits the names of a queue's data (`StoredIndex.queueNames`) |
 * | `tooManyEntries` | would bring its log entry above `writtenElementsMax` |
 *
 * The check concerns the state after a whole transaction, so two keys can swap their values (`server/state/keys/transact.ts`).
 *
 * - A deleted key holds nothing. A put removes the dead entries of its claims, so a check never scans far (`indexed-values.ts`).
 * - An overdue key holds nothing, because the `expire` before a write names its claims (`server/replica/loop/named-expiry.ts`).
 * - During its build, the index has only the keys that the build has passed. So an old duplicate blocks the build, and no write.
 * - No rejection stops a queue. The index omits the rows of queues (`rows-of-queues.ts`), and a job is a hidden record. If a failed job
 *   cannot have its `keysIfFailed`, it moves to the queue of failed jobs (`server/domains/jobs/state/job-moves.ts`).
 */

import { pendingMsIn } from "../../../../client/wire/pending-result.ts";
import {
  arrayFieldOf,
  definitionsBytesMax,
  fieldIndexesMax,
  fieldTextLengthMax,
  indexElementsMax,
  writtenElementsMax,
  type FieldValue,
} from "./field-index.ts";
import {
  isOwnKeyOfQueue,
  jobOfKey,
  jobValueKey,
  mayBeJobState,
} from "../../jobs/state/job-rows.ts";
import { compareKeys, prefixRange } from "../../../state/commands/key-range.ts";
import type { Rejection } from "../../../state/commands/rejection.ts";
import { isJobState } from "../../jobs/state/job-migration.ts";
import { PartReader } from "../../jobs/state/queue-parts.ts";
import type { RowReader, ValueChanges, ValueChecks } from "../../../state/rows/rows.ts";
import {
  elementsOf,
  objectIn,
  textStart,
  tuplesOf,
  uncomparableFieldOf,
  type IndexedTuple,
  type JsonObject,
} from "./field-encoding.ts";
import { entriesIn, storedFields } from "./index-entries.ts";
import {
  covers,
  omitsQueueNames,
  selects,
  type DecodedList,
  type FieldIndex,
  type IndexLimits,
} from "./index-list.ts";
import { entryKey, indexRowsPrefix, keyOfEntry, progressIn } from "./index-rows.ts";
import { isRowOfQueue } from "./rows-of-queues.ts";

/** Whether a put of the key changes the index. */
export function isIndexed(rows: RowReader, fieldIndex: FieldIndex, key: string): boolean {
  if (!covers(fieldIndex, key)) return false;
  if (fieldIndex.isReady || !fieldIndex.isStrict) return true;
  const { after } = progressIn(rows, fieldIndex.id);
  return after !== null && compareKeys(key, after) <= 0;
}

const isClaim = ({ values }: IndexedTuple): boolean => !values.includes(null);

/** The beginning of the entries of all keys with this claim. */
const claimPrefix = (id: number, { encoded }: IndexedTuple): string => entryKey(id, encoded, "");

/** Tells a `claimPrefix` from the other keys of an `expire`. */
export const isClaimPrefix = (name: string): boolean => name.startsWith(indexRowsPrefix);

/** The `claimPrefix` of each claim of a value. */
export function claimPrefixesOf(
  { id, paths, unique }: FieldIndex,
  object: JsonObject | null,
): string[] {
  if (unique !== true || object === null) return [];
  return tuplesOf(object, paths)
    .filter(isClaim)
    .map((claim) => claimPrefix(id, claim));
}

/** The keys with an entry under a `claimPrefix`, also deleted ones. */
export function holdersAt(rows: RowReader, prefix: string): string[] {
  const options = { reverse: false, keysOnly: true, indexOnly: true };
  return Array.from(rows.scan(prefixRange(prefix), options), ({ key }) => keyOfEntry(key));
}

export interface CheckedValue {
  readonly key: string;
  readonly value: Uint8Array;
  /** The result of `objectIn`. */
  readonly object: JsonObject | null;
}

/** The members of `Rules` for indexes. */
export interface IndexRules {
  readonly limits: IndexLimits;
  readonly objectIn: typeof objectIn;
  /** For a new strict index. */
  readonly queueNames: "all" | undefined;
  /** Null if a strict index can know all claims of the value. */
  readonly unreadable: (
    fieldIndex: FieldIndex,
    checked: CheckedValue,
  ) => Pick<Rejection, "reason" | "numbers"> | null;
}

export const indexRules: IndexRules = {
  limits: { countMax: fieldIndexesMax, bytesMax: definitionsBytesMax },
  objectIn,
  queueNames: "all",
  unreadable({ unique, paths }, { object }) {
    const at = unique === true && object !== null ? uncomparableFieldOf(object, paths) : -1;
    return at < 0 ? null : { reason: "uncomparable", numbers: [BigInt(at)] };
  },
};

declare module "../../../state/commands/rejection.ts" {
  interface RejectionReasons {
    readonly indexes:
      | "duplicate"
      | "tooManyElements"
      | "tooDeep"
      | "tooManyEntries"
      | "keyOfQueue"
      | "uncomparable";
  }
  interface Rejection {
    /** Set exactly for the reasons with `details` (`../rejections.ts`). */
    readonly violation?: IndexViolation;
  }
}

export interface IndexViolation {
  readonly prefix: string;
  readonly fields: readonly string[];
  /** With `duplicate`: the value of each field. A text has at most `fieldTextLengthMax` code points. */
  readonly values: readonly FieldValue[];
  /** With `duplicate`: the other key with these values. Null if the caller may not read it. */
  readonly holder: string | null;
}

interface CheckOptions {
  readonly rules: IndexRules;
  /** The stored values of these keys hold nothing. */
  readonly changes: Pick<ValueChanges, "has">;
}

/** Checks values for one index, as if each earlier one were stored. */
export class IndexCheck {
  readonly #rows: RowReader;
  readonly #fieldIndex: FieldIndex;
  readonly #rules: IndexRules;
  readonly #changes: Pick<ValueChanges, "has">;
  /** The checked key of each encoded claim. */
  readonly #claimed = new Map<string, string>();

  constructor(rows: RowReader, fieldIndex: FieldIndex, { rules, changes }: CheckOptions) {
    this.#rules = rules;
    this.#rows = rows;
    this.#fieldIndex = fieldIndex;
    this.#changes = changes;
  }

  rejectionOf(checked: CheckedValue): Rejection | null {
    const { key, object } = checked;
    const { id, prefix, fields, paths, unique } = this.#fieldIndex;
    const violation: IndexViolation = { prefix, fields, values: [], holder: null };
    const unreadable = this.#rules.unreadable(this.#fieldIndex, checked);
    if (unreadable !== null) return { ...unreadable, key, violation };
    if (object === null) return null;
    const tuples = tuplesOf(object, paths);
    if (tuples.length > indexElementsMax)
      return { reason: "tooManyElements", key, numbers: [BigInt(indexElementsMax)], violation };
    if (unique !== true) return null;
    // No other key has a claim that this key holds already, which saves a scan.
    const held = this.#exists(key) ? entriesIn(storedFields(this.#rows, id, key)) : [];
    for (const claim of tuples.filter(isClaim)) {
      const { encoded } = claim;
      const holder =
        this.#claimed.get(encoded) ?? (held.includes(encoded) ? undefined : this.#holderOf(claim));
      this.#claimed.set(encoded, key);
      if (holder === undefined) continue;
      const values = claim.values.map((each) =>
        typeof each === "string" ? textStart(each, fieldTextLengthMax) : each,
      );
      return {
        reason: "duplicate",
        key,
        numbers: [],
        violation: { prefix, fields, values, holder },
      };
    }
    return null;
  }

  #holderOf(claim: IndexedTuple): string | undefined {
    const holders = holdersAt(this.#rows, claimPrefix(this.#fieldIndex.id, claim));
    return holders.find((key) => !this.#changes.has(key) && this.#exists(key));
  }

  #exists(key: string): boolean {
    return this.#rows.revisions(key) !== null;
  }
}

/** The checks for one log entry. Undefined if no index is strict. `rows` must not show the key form of jobs. */
export function checksOf(
  rows: RowReader,
  list: DecodedList,
  rules: IndexRules,
): ValueChecks | undefined {
  return list.strict.length === 0 ? undefined : new StrictIndexes(rows, list, rules);
}

class StrictIndexes implements ValueChecks {
  readonly #rows: RowReader;
  readonly #list: DecodedList;
  readonly #rules: IndexRules;
  #elementsLeft = writtenElementsMax;

  constructor(rows: RowReader, list: DecodedList, rules: IndexRules) {
    this.#rules = rules;
    this.#rows = rows;
    this.#list = list;
  }

  covers(key: string): boolean {
    return this.#list.indexesAt(key).some((each) => each.isStrict && selects(each, key));
  }

  rejectionOfName(key: string, value: Uint8Array): Rejection | null {
    if (!isOwnKeyOfQueue(key) || jobOfKey(key) !== null) return null;
    const omitting = this.#list.strict.filter(
      (each) => omitsQueueNames(each) && selects(each, key),
    );
    const object = omitting.length === 0 ? null : this.#rules.objectIn(value);
    // A worker replaces the placeholder of its result.
    if (object === null || pendingMsIn(new PartReader(this.#rows).get(key)?.contentType) !== null)
      return null;
    // The settings of a queue are puts too.
    if (mayBeJobState(key) && Object.values(object).every(Number.isInteger)) return null;
    const isEvaded = (each: FieldIndex): boolean =>
      tuplesOf(object, each.paths).some((tuple) => arrayFieldOf(each) >= 0 || isClaim(tuple));
    return omitting.some(isEvaded) ? { reason: "keyOfQueue", key, numbers: [] } : null;
  }

  rejectionOf(changes: ValueChanges): Rejection | null {
    const jobValues = jobValueKeysIn(changes);
    const values: CheckedValue[] = [];
    for (const [key, row] of changes) {
      if (row === null || !this.covers(key) || jobValues.includes(key)) continue;
      if (!this.#isOfQueue(key, changes))
        values.push({ key, value: row.value, object: this.#rules.objectIn(row.value) });
    }
    if (values.length === 0) return null;
    const tooMany = this.#takeElements(values);
    if (tooMany !== null) return tooMany;
    for (const fieldIndex of this.#list.strict) {
      const indexed = values.filter(({ key }) => isIndexed(this.#rows, fieldIndex, key));
      if (indexed.length === 0) continue;
      const check = new IndexCheck(this.#rows, fieldIndex, { rules: this.#rules, changes });
      for (const each of indexed) {
        const rejection = check.rejectionOf(each);
        if (rejection !== null) return rejection;
      }
    }
    return null;
  }

  /** Before `queue-parts`, progress is a key like any other. */
  #isOfQueue(key: string, changes: ValueChanges): boolean {
    return this.#rules.queueNames !== undefined && isRowOfQueue(this.#rows, key, changes);
  }

  /** A value counts with its new elements, or with its old ones if they are more. */
  #takeElements(values: readonly CheckedValue[]): Rejection | null {
    let left = this.#elementsLeft;
    for (const fieldIndex of this.#list.strict) {
      if (arrayFieldOf(fieldIndex) < 0) continue;
      for (const { key, object } of values) {
        if (!isIndexed(this.#rows, fieldIndex, key)) continue;
        const before = entriesIn(storedFields(this.#rows, fieldIndex.id, key)).length;
        left -= Math.max(before, object === null ? 0 : elementsOf(object, fieldIndex.paths).size);
        if (left < 0)
          return { reason: "tooManyEntries", key, numbers: [BigInt(writtenElementsMax)] };
      }
    }
    this.#elementsLeft = left;
    return null;
  }
}

/** A value that is written together with the state of its job becomes part of a record (`server/domains/jobs/state/job-keys.ts`). */
function jobValueKeysIn(changes: ValueChanges): string[] {
  const keys: string[] = [];
  for (const [key, row] of changes) {
    const job = row && jobOfKey(key);
    if (job && isJobState(row.value)) keys.push(jobValueKey(job.queue, job.id));
  }
  return keys;
}

declare module "../../../state/keys/newest-rules.ts" {
  interface Rules {
    readonly indexes: IndexRules;
  }
}
