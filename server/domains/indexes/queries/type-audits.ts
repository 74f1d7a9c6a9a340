/**
 * A value outside of `storedTypes` fails a query, but its entry can lie anywhere in an index. An entry does not tell a stored null
 * from a missing field, a null element has no entry, and an instant in another spelling sorts among the other instants.
 *
 * So a plan narrows or sorts by such a field only after an *audit* has found no such value:
 *
 *   1. The audit follows all later changes of the indexed keys.
 *   2. It reads the index once, in slices. It reads the values only where the entries do not tell.
 *   3. It keeps some keys with such a value, and pauses when it has enough. After their repair, it continues.
 *
 * For the part `audit` of a query, a missing field with a default and a text that is folded count as another type too.
 *
 * An audit is in the memory of one replica. It outlasts the query that has started it, so a retry need not begin again.
 */

import {
  fitsTypes,
  foldingsOf,
  otherFormFinder,
  storedTypesOf,
  type Defaults,
  type StoredType,
} from "../../../../client/wire/query.ts";
import type { Following } from "../../../api/access/replica-access.ts";
import { assert } from "../../../base/assert.ts";
import type { KeyRange } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import { rangeBehind } from "../../../state/keys/listing.ts";
import type { KeyFollower, RowChanged } from "../../../state/port/changes.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { rangeOf } from "../../../store/options.ts";
import { objectIn } from "../state/field-encoding.ts";
import { covers, indexListOf, type FieldIndex } from "../state/index-list.ts";
import { entriesPrefix, indexListKey, keyOfEntry } from "../state/index-rows.ts";
import { entryRange } from "../state/index-view.ts";
import { decodeFields } from "./entry-fields.ts";
import { mayHaveTexts, quotedBytesOf } from "./required-texts.ts";
import { rowMsMax, sliceOf, type ScanAccess } from "./scan.ts";

/** Each write informs each audit. */
const auditsMax = 256;
const keptKeysMax = 16;
/** These slices do not wait for other scans. */
const shortSlices = 4;

/** The stored types that concern a field of an index. `tags` and `tags[]` concern each other. Undefined without such types. */
export function typesOfField(field: string, query: Defaults): Defaults["storedTypes"] {
  const bare = field.replace(/\[\]$/, "");
  const found = [bare, `${bare}[]`].flatMap((name) => {
    const types = storedTypesOf(name, query);
    return types === undefined ? [] : [[name, types] as const];
  });
  return found.length > 0 ? Object.fromEntries(found) : undefined;
}

/** The types, foldings and defaults that concern a field of an index. */
export function formsOfField(field: string, query: Defaults): Defaults {
  const [foldings, path] = [foldingsOf(field, query), `${field.replaceAll("[]", "")}.`];
  const names = new Set([...Object.keys(query.defaults ?? {}), ...(query.unknownDefaults ?? [])]);
  const unknownDefaults = [...names].filter((name) =>
    path.startsWith(`${name.replaceAll("[]", "")}.`),
  );
  return {
    storedTypes: typesOfField(field, query),
    ...(foldings && { foldings: { [field]: foldings } }),
    ...(unknownDefaults.length > 0 && { unknownDefaults }),
  };
}

export class TypeAudits {
  readonly #access: ScanAccess;
  /** The audit that was used last is the last. */
  readonly #audits = new Map<string, TypeAudit>();

  constructor(access: ScanAccess) {
    this.#access = access;
  }

  of(index: FieldIndex, field: string, forms: Defaults): Result<{ readonly audit: TypeAudit }> {
    const name = JSON.stringify([index.id, field, forms]);
    let audit = this.#audits.get(name);
    this.#audits.delete(name);
    if (audit?.isValid !== true) {
      audit = new TypeAudit(this.#access, index, field, forms);
      const failure = audit.start();
      if (failure !== null) return failure;
    }
    for (const [oldName, oldest] of this.#audits) {
      if (this.#audits.size < auditsMax) break;
      this.#audits.delete(oldName);
      oldest.end();
    }
    this.#audits.set(name, audit);
    return { ok: true, audit };
  }
}

export class TypeAudit implements KeyFollower {
  readonly field: string;
  readonly #access: ScanAccess;
  readonly #index: FieldIndex;
  readonly #hasOtherType: ReturnType<typeof otherFormFinder>;
  /** Undefined for elements, foldings and defaults. No entry tells all of them, so the audit reads the keys. */
  readonly #types: readonly StoredType[] | undefined;
  /** A value without the name of the field needs no parsing, unless the field has a default. */
  readonly #names: readonly Uint8Array[];
  readonly #whole: KeyRange;
  /** The keys with another type. Each further such key is in `#left`. */
  readonly #keys = new Set<string>();
  #left: KeyRange | null;
  /** The keys that have changed during the read of a slice. */
  #changedKeys: Set<string> | null = null;
  #following: Following | null = null;
  #reading: Promise<Failure | null> | null = null;
  #turnsLong = Promise.withResolvers<true>();

  constructor(access: ScanAccess, index: FieldIndex, field: string, given: Defaults) {
    this.field = field;
    this.#access = access;
    this.#index = index;
    const names = given.unknownDefaults ? [] : field.replaceAll("[]", "").split(".").slice(-1);
    this.#names = names.map(quotedBytesOf);
    this.#hasOtherType = otherFormFinder(field.replace(/\[\]$/, ""), given);
    const hasElements = field.includes("[]") || storedTypesOf(`${field}[]`, given);
    const needsKeys = hasElements || given.foldings || given.unknownDefaults;
    this.#types = needsKeys ? undefined : storedTypesOf(field, given);
    this.#whole = this.#left = this.#types
      ? entryRange(index.id, { equals: [] })
      : rangeOf({ prefix: index.prefix });
  }

  get isValid(): boolean {
    return this.#following?.isCurrent() === true;
  }

  /** Whether the index has no value of another type at this moment. */
  get isClean(): boolean {
    return this.isValid && this.#left === null && this.#keys.size === 0;
  }

  /** A key whose value has another type. */
  get found(): string | undefined {
    return this.#keys.values().next().value;
  }

  start(): Failure | null {
    const following = this.#access.follow(this);
    if (!following.ok) return following;
    this.#following = following;
    return null;
  }

  end(): void {
    this.#following?.end();
    this.#following = null;
  }

  /** Resolves when the audit is clean, has found a key, or has ended. */
  read(): Promise<Failure | null> {
    if (this.#reading === null) this.#turnsLong = Promise.withResolvers();
    return (this.#reading ??= this.#readSlices().finally(() => (this.#reading = null)));
  }

  /** Starts `read`, and resolves to whether it needs more than its first slices. */
  isLong(): Promise<boolean> {
    return Promise.race([this.read().then(() => false), this.#turnsLong.promise]);
  }

  // ------------------------------------------------------------------ called by the state machine

  changed(key: string, row: Row | null, change?: RowChanged): void {
    const { id, prefix } = this.#index;
    if (key === indexListKey && !indexListOf(row).indexes.some((each) => each.id === id))
      this.end();
    if (change === undefined || !key.startsWith(prefix)) return;
    this.#changedKeys?.add(key);
    this.#keys.delete(key);
    if (row !== null && this.#isOfOtherType(key, row) && !this.#keep(key))
      this.#left = { ...this.#whole };
  }

  replaced(): void {
    this.end();
  }

  // ------------------------------------------------------------------ slices

  #isOfOtherType(key: string, { value }: Row): boolean {
    if (isHidden(key) || !covers(this.#index, key)) return false;
    const object = mayHaveTexts(value, this.#names) ? objectIn(value) : null;
    return object !== null && this.#hasOtherType(object, "");
  }

  /** False if the key has no room. */
  #keep(key: string): boolean {
    return this.#keys.size < keptKeysMax && this.#keys.add(key).size > 0;
  }

  async #readSlices(): Promise<Failure | null> {
    const { scans } = this.#access.responses;
    const share = scans.open();
    try {
      let needsValues = this.#types === undefined;
      for (let slices = 0; this.#left !== null && this.#keys.size === 0 && this.isValid; slices++) {
        const isLong = slices >= shortSlices;
        if (isLong) this.#turnsLong.resolve(true);
        const stop = isLong ? await share.nextSlice() : null;
        if (stop !== null) return stop;
        const spend = isLong ? scans.time() : null;
        const slice = await this.#readSlice(this.#left, needsValues);
        if (!slice.ok) return slice;
        spend?.(slice.count * rowMsMax);
        scans.scannedTotal += slice.count;
        ({ needsValues } = slice);
      }
      return null;
    } finally {
      share[Symbol.dispose]();
    }
  }

  /** A slice of entries in which one needs its value is read again with the values. */
  async #readSlice(
    range: KeyRange,
    hasValues: boolean,
  ): Promise<Result<{ readonly count: number; readonly needsValues: boolean }>> {
    const changedKeys = (this.#changedKeys = new Set());
    const found = await this.#access.read(sliceOf(range, { indexOnly: !hasValues }), {
      level: "local",
    });
    this.#changedKeys = null;
    if (!found.ok) return found;
    assert(found.answer.type === "list", "a list has a result of its type");
    const { rows, more, last, rest } = found.answer;
    const doubted = rows.filter(({ key }) => !this.#fits(key));
    const result = {
      ok: true,
      count: rows.length,
      needsValues: doubted.length > 0 || !this.#types,
    } as const;
    if (!hasValues && result.needsValues) return result;
    for (const row of doubted) {
      const key = this.#types ? keyOfEntry(row.key) : row.key;
      if (!changedKeys.has(key) && this.#isOfOtherType(key, row) && !this.#keep(key)) return result;
    }
    // A change may have made the audit begin again.
    if (this.#left !== range) return result;
    const isDone = !more || (rest === null && last === null);
    this.#left = isDone ? null : (rest ?? rangeBehind(range, last as string, false));
    return result;
  }

  /** Whether the entry tells that its value has one of the types. */
  #fits(entry: string): boolean {
    const [{ id, fields }, types] = [this.#index, this.#types];
    if (types === undefined) return false;
    const encoded = entry.slice(entriesPrefix(id).length, entry.lastIndexOf("\0"));
    const value = decodeFields(encoded)?.[fields.indexOf(this.field)] ?? null;
    return fitsTypes(value, types) && (value !== null || types.includes("object"));
  }
}
