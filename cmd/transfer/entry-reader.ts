/** Turns the records of an import into keys, and remembers what the user has to know about that. */

import { stringifyJson } from "../../client/wire/users-json.ts";
import { isoDateMs } from "../../client/values/date.ts";
import { contentTypeOf } from "../../server/store/format/content-type.ts";
import { counted } from "../../server/store/format/counted.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import { dateMsMax, dateMsMin } from "../../server/state/commands/dates.ts";
import { ttlMsMax } from "../../server/state/commands/command.ts";
import { compareKeys } from "../../server/state/commands/key-range.ts";
import { transactionOfJson } from "../../server/store/format/transaction-json.ts";
import { dumpRecord, mayBeDump, plainAdvice, storeResembling } from "./dumps.ts";
import type { Existing } from "./batches.ts";
import {
  InputProblem,
  keyNameOf,
  listed,
  shortened,
  type EntryNames,
  type Exported,
  type Put,
} from "./entry.ts";
import { isNumber, plainText, type RecordFields } from "./record-fields.ts";
import { jobIn } from "./jobs.ts";
import type { InputRecord } from "./json-records.ts";

const jsonType = "application/json";

/** Characters of keys that are remembered, because memory must not grow with the file. */
const knownKeysLengthMax = 8 << 20;

export interface ReaderOptions {
  readonly names: EntryNames;
  /** The time since 1970. */
  readonly wallMs: () => number;
  /** Whether a key with a date gets the time to live of its record instead. Default: false. */
  readonly holdsDates?: boolean;
  /** Default: `replace`. */
  readonly existing?: Existing;
  /** The treatment of a leased key whose remaining time is unknown. Default: an error. */
  readonly leased?: "keep" | "skip" | undefined;
  /** The column or field with the time to live. */
  readonly ttlColumn?: string | undefined;
  /** Whether a column `ttl` of CSV is left out. Without this option and `ttlColumn`, such a column is an error. */
  readonly skipsTtl?: boolean;
}

/** The fields that kv writes beside a value in its listings and watches, and that an import has no use for. */
const ownFields = /^(?:revision|createRevision|dueInMs)$/;
const eventFields = /^(?:type|last)$/;

/** The first record decides where the values are. */
export class EntryReader {
  readonly #options: ReaderOptions;
  /** The stores whose records were recognized. */
  readonly #stores = new Set<string>();
  /** Names of fields that have no meaning. */
  readonly #ignored = new Set<string>();
  /** Names of the fields that form the values, if there is no field with the value. */
  readonly #joined = new Set<string>();
  readonly #counts = {
    leased: 0,
    expired: 0,
    expiring: 0,
    pastDate: 0,
    held: 0,
    ended: 0,
    unleased: 0,
  };
  readonly #repeats = new RepeatedKeys();
  /** The field that has given the first time to live. */
  #ttlName = "";
  /** The field that has given the time to live of the current record. */
  #lastTtlName = "ttl";
  /** The first time such as `3.600`, which is 3600 in some languages. */
  #doubtfulTime: string | null = null;
  /** The first date such as `1.89346E+12`, whose last digits a spreadsheet may have dropped. */
  #roundedDate: string | null = null;
  /** Whether all records with a date have the `ttlMs` that `--hold-dates` needs. */
  #canHoldDates = true;
  #hasValue: boolean | null = null;
  /** Whether the current record comes from another store, whose leases and own fields are only reported. */
  #isForeign = false;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /** Null if the key has expired. Throws an `InputProblem`. If no line identifies the record, the message has its number and shows it. */
  read(input: InputRecord): Exported | null {
    const { fields, firstLine: line, number } = input;
    try {
      const entry = this.#read(input);
      const isRepeated = entry !== null && this.#repeats.add(entry.key);
      // If an object has a name twice, the parser keeps one value. So the cluster could not compare them.
      if (isRepeated && line === null && this.#options.existing === "compare") {
        const advice = "--replace keeps the last value";
        throw new InputProblem(null, `repeats the key ${renderKey(entry.key)}; ${advice}`);
      }
      return entry;
    } catch (error) {
      if (!(error instanceof InputProblem)) throw error;
      const record = `; see record ${number}: ${shortened(stringifyJson(fields))}`;
      throw new InputProblem(line, error.message + (number === undefined ? "" : record));
    }
  }

  /** Remarks on guesses, and on input that was not stored as it was written. */
  notes(): string[] {
    const { leased, expired, expiring, pastDate, held, ended, unleased } = this.#counts;
    const [stores, ignored, joined] = [this.#stores, this.#ignored, this.#joined].map(listed);
    const source = stores ? "" : `, because "${this.#ttlName}" is read as the time to live`;
    const lostDates = listed([...this.#ignored].filter((name) => dateName.test(name)));
    const joinedTimes = listed([...this.#joined].filter((name) => lifetimeName.test(name)));
    const pastAdvice = this.#canHoldDates
      ? "--hold-dates imports such keys"
      : 'to keep such a key, change or remove its "kvExpiresAtMs"';
    return [
      stores && `read as a dump of ${stores}; ${plainAdvice}`,
      ignored && `not imported, because there is a value: ${ignored}`,
      lostDates &&
        `the dates in ${lostDates} are lost; if keys must expire at such a date, rename its field to "kvExpiresAtMs"`,
      this.#roundedDate &&
        `dates such as ${this.#roundedDate} may be rounded; write all digits, or use ${isoExample}`,
      joined && `each value is a JSON object of: ${joined}`,
      joinedTimes &&
        `the keys do not expire, because the values include ${joinedTimes}; if they must expire, name the field with the value: --value NAME`,
      ...this.#repeats.notes(this.#options.existing ?? "replace"),
      expiring && `${counted(expiring, "key", "keys")} will expire${source}`,
      this.#doubtfulTime &&
        `the point in the time ${this.#doubtfulTime} is read as a decimal point`,
      expired &&
        `${counted(expired, "key has expired and was", "keys have expired and were")} skipped`,
      pastDate &&
        `${counted(pastDate, "key is past its date and was", "keys are past their dates and were")} skipped; ${pastAdvice}`,
      ended &&
        `${counted(ended, "key had no time left at the export and was", "keys had no time left at the export and were")} skipped; to keep such a key, remove its "ttlMs" and "kvExpiresAtMs"`,
      held && `${counted(held, "key has", "keys have")} a time to live in place of a date`,
      unleased &&
        `${counted(unleased, "key had a lease and was", "keys had leases and were")} skipped`,
      leased &&
        `${counted(leased, "key had a lease and has", "keys had leases and have")} no time to live now`,
    ].filter((note): note is string => Boolean(note));
  }

  #read({ fields, isPlain, isRow }: InputRecord): Exported | null {
    const { names, wallMs } = this.#options;
    const [keyName, valueName] = [keyNameOf(names), names.value ?? "value"];
    const dumped = !isPlain && mayBeDump(names) ? dumpRecord(fields, wallMs()) : null;
    this.#isForeign = dumped !== null || (!isRow && resemblesDump(fields));
    if (dumped === null) {
      const { [keyName]: key, ...others } = fields;
      if (!Object.hasOwn(fields, keyName)) throw missing(fields, keyName, "key");
      const hasValue = Object.hasOwn(fields, valueName);
      // An export has `valueBase64` in place of `value`.
      const hasBytes = valueName === "value" && Object.hasOwn(fields, "valueBase64");
      if (names.value !== undefined && !hasValue && !hasBytes) {
        throw missing(fields, valueName, "value");
      }
      this.#hasValue ??= hasValue || hasBytes;
      if (!this.#hasValue && this.#options.ttlColumn !== undefined)
        throw missing(fields, valueName, "value");
      if (!this.#hasValue) return this.#entry(key, this.#whole(others));
      const { [valueName]: _value, ...rest } = others;
      const timed = this.#withTtlNamed(withOwnDate(rest), isRow === true);
      return this.#withLeaseChecked(this.#dated(key, fields[valueName], timed), timed);
    }
    this.#stores.add(dumped.store);
    this.#hasValue ??= true;
    if (dumped.fields === null) {
      this.#counts.expired++;
      return null;
    }
    const { key, value, ...rest } = dumped.fields;
    return this.#withLeaseChecked(this.#dated(key, value, rest), rest);
  }

  /** A table may have a column `ttl` with another meaning, as DNS records do. So the user must say what it means. */
  #withTtlNamed(fields: RecordFields, isRow: boolean): RecordFields {
    const { ttlColumn, skipsTtl } = this.#options;
    const name = Object.keys(fields).find(
      (each) => each.toLowerCase() === ttlColumn?.toLowerCase(),
    );
    if (ttlColumn !== undefined && name === undefined && isRow) {
      const names = listed(Object.keys(fields)) || "none";
      throw new InputProblem(
        null,
        `has no column "${ttlColumn}" for --ttl-column (there are ${names})`,
      );
    }
    if (name === "ttlMs" || name === "ttl") return fields;
    const { ttl, ...others } = fields;
    if (skipsTtl === true && isGiven(ttl)) this.#ignored.add("ttl");
    else if (isGiven(ttl) && (isRow || name !== undefined)) {
      const advice = "add --ttl-column ttl if the keys must expire, or --skip-ttl if not";
      throw new InputProblem(null, `has a column "ttl"; ${advice}`);
    }
    if (name === undefined) return skipsTtl === true ? others : fields;
    const { [name]: named, ...rest } = others;
    return { ...rest, ttl: named };
  }

  /** Null if the key is skipped. */
  #withLeaseChecked(entry: Exported | null, { lease }: RecordFields): Exported | null {
    if (entry === null || !isGiven(lease)) return entry;
    if (entry.ttlMs !== undefined || entry.expiresAtMs !== undefined) return entry;
    const { leased } = this.#options;
    if (leased === undefined) {
      const advice = "add --keep-leased to store such keys without an expiry, or --skip-leased";
      throw new InputProblem(null, `has a key of a lease, but not its remaining time; ${advice}`);
    }
    this.#counts[leased === "keep" ? "leased" : "unleased"]++;
    return leased === "keep" ? entry : null;
  }

  /** Records the fields that are not stored. Throws an `InputProblem` unless the user has chosen the value. */
  #leaveOut(fields: RecordFields): void {
    const names = Object.keys(fields).filter((name) => isGiven(fields[name]));
    for (const name of names) this.#ignored.add(name);
    if (this.#isForeign || this.#options.names.value !== undefined) return;
    const isOwn = (name: string): boolean =>
      ownFields.test(name) || ("revision" in fields && eventFields.test(name));
    const lost = names.filter((name) => !isOwn(name));
    if (lost.length === 0) return;
    const date = lost.find((name) => dateName.test(name));
    const rename = date ? `rename ${date} to kvExpiresAtMs if the keys must expire then, or ` : "";
    throw new InputProblem(
      null,
      `would lose ${listed(lost)}; ${rename}add --value value to import only the value`,
    );
  }

  /** Reads a record that may have a date, which replaces its `ttlMs`. Null if the date has passed. */
  #dated(key: unknown, value: unknown, fields: RecordFields): Exported | null {
    const { kvExpiresAtMs, ...undated } = fields;
    if (!isGiven(kvExpiresAtMs)) return this.#single(key, value, undated);
    const expiresAtMs = dateIn(kvExpiresAtMs);
    const { ttl, ttlMs, ...others } = undated;
    this.#canHoldDates &&= isGiven(ttlMs);
    if (lacksDigits(plainText(kvExpiresAtMs))) this.#roundedDate ??= plainText(kvExpiresAtMs);
    if (isGiven(ttl)) this.#ignored.add("ttl");
    if (this.#options.holdsDates === true) {
      const entry = this.#single(key, value, { ...others, ttlMs: heldTtlMs(ttlMs) });
      // An export gives 1 ms to a key whose date has passed.
      const hasEnded = entry.ttlMs === 1;
      this.#counts[hasEnded ? "ended" : "held"]++;
      return hasEnded ? null : entry;
    }
    const entry = this.#single(key, value, others);
    if (expiresAtMs >= this.#options.wallMs()) return { ...entry, expiresAtMs };
    this.#counts.pastDate++;
    return null;
  }

  /** The value is in one field. Other fields have the names that an export gives them. */
  #single(key: unknown, value: unknown, others: RecordFields): Exported {
    const { valueBase64, contentType, ttl, ttlMs, lease: _, dueInMs, ...unknown } = others;
    const isNamed = (this.#options.names.value ?? "value").toLowerCase() !== "value";
    const isBytes = isGiven(valueBase64) && !(isNamed && isGiven(value));
    const isEmpty = valueBase64 === "" && value === undefined;
    const isJob = typeof key === "string" && jobIn(this.#options.names.prefix + key) !== null;
    const lost = {
      ...unknown,
      ...(!isJob && { dueInMs }),
      ...(isBytes ? { value } : { valueBase64 }),
      ...(isGiven(ttlMs) && { ttl }),
    };
    this.#leaveOut(lost);
    const type = contentType === "" ? undefined : contentType;
    // An export always writes `contentType`.
    const isOfExport = isGiven(ttlMs) && contentType !== undefined;
    const rest = { contentType: type, ...this.#lasting(ttl, ttlMs, isOfExport) };
    const due =
      isJob && isGiven(dueInMs) ? { dueInMs: Math.ceil(millisecondsIn("dueInMs", dueInMs)) } : {};
    if (isBytes || isEmpty) return { ...this.#entry(key, { valueBase64, ...rest }), ...due };
    if (value === null || value === undefined) {
      const name = this.#options.names.value ?? "value";
      throw new InputProblem(null, `has no value in "${name}"; use a string or other JSON`);
    }
    const content =
      typeof value === "string"
        ? { value }
        : { value: stringifyJson(value), contentType: type ?? jsonType };
    return { ...this.#entry(key, { ...rest, ...content }), ...due };
  }

  /** The time to live in an export is no guess, so it gets no remark. */
  #lasting(ttl: unknown, ttlMs: unknown, isOfExport: boolean): { readonly ttl?: string } {
    if (!isGiven(ttl) && !isGiven(ttlMs)) return {};
    this.#lastTtlName = isGiven(ttlMs) ? "ttlMs" : "ttl";
    const text = plainText(isGiven(ttlMs) ? ttlMs : ttl);
    if (!isOfExport && text !== "keep") {
      this.#counts.expiring++;
      this.#ttlName ||= this.#lastTtlName;
    }
    if (/^[1-9]\d{0,2}\.\d{3}$/.test(text)) this.#doubtfulTime ??= text;
    if (isGiven(ttlMs)) return { ttl: `${Math.ceil(millisecondsIn("ttlMs", ttlMs))}ms` };
    return { ttl: decimal.test(text) ? String(Number(text)) : text };
  }

  /** The value is an object of all fields but the key. */
  #whole(others: RecordFields): RecordFields {
    if (Object.keys(others).length === 0) {
      const advice = "name the field with the value: --value NAME";
      throw new InputProblem(null, `has a key and no value; ${advice}`);
    }
    for (const name in others) this.#joined.add(name);
    return { value: stringifyJson(others), contentType: jsonType };
  }

  /** Checks the key and the fields of a `put` as a node does. */
  #entry(key: unknown, { contentType, ...rest }: RecordFields): Put {
    const text = isNumber(key) ? stringifyJson(key) : key;
    // An empty key stays empty, so that the prefix alone does not become a key.
    const named =
      typeof text === "string" && text !== "" ? this.#options.names.prefix + text : text;
    const operation = {
      op: "put",
      key: named,
      ...rest,
      ...(isGiven(contentType) && { contentType }),
    };
    const read = transactionOfJson({ then: [operation] });
    if (!read.ok) throw new InputProblem(null, `is wrong: ${this.#inNamesOfInput(read.detail)}`);
    const put = read.value.then[0] as Put;
    // An export writes null for a value without a type.
    return contentType === undefined ? { ...put, contentType: contentTypeOf(put.value) } : put;
  }

  /** The message about a field of a `put`, with the name that this field has in the input. */
  #inNamesOfInput(detail: string): string {
    const { key = "key", value = "value" } = this.#options.names;
    const names: Readonly<Record<string, string>> = { key, value, ttl: this.#lastTtlName };
    return detail.replace(/then\[0\]\.(\w+)/, (_, field: string) =>
      listed([names[field] ?? field]),
    );
  }
}

function missing(fields: RecordFields, name: string, flag: "key" | "value"): InputProblem {
  const names = listed(Object.keys(fields)) || "none";
  const advice = `name the field with the ${flag}: --${flag} NAME (there are ${names})`;
  return new InputProblem(null, `has no field "${name}"; ${advice}`);
}

/** A file of Wrangler may have `metadata` as its only sign. */
const resemblesDump = (fields: RecordFields): boolean =>
  storeResembling(fields) !== null ||
  ("metadata" in fields && Object.keys(fields).sort().join() === "key,metadata,value");

/** A row of a listing of kv has its date in `expiresAtMs`. */
function withOwnDate(fields: RecordFields): RecordFields {
  if (!("createRevision" in fields && "expiresAtMs" in fields)) return fields;
  const { expiresAtMs, ...others } = fields;
  return { kvExpiresAtMs: expiresAtMs, ...others };
}

/** An empty cell of a table means that there is nothing. */
const isGiven = (value: unknown): boolean => value !== undefined && value !== null && value !== "";

/** Programs that have only floating-point numbers write `60000.0` or `6e4`. */
const decimal = /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i;

function millisecondsIn(name: string, value: unknown): number {
  const text = plainText(value);
  const ms = decimal.test(text) ? Number(text) : Number.NaN;
  if (Math.abs(ms) <= Number.MAX_SAFE_INTEGER) return ms;
  throw new InputProblem(null, `is wrong: "${name}" is ${shortened(text)}; use milliseconds`);
}

/** The names that the client library and applications give to the date of a key. */
const dateName = /^expir(?:es?|y|ation(?=.))[_ -]?(?:at|on|date|time)?[_ -]?(?:ms)?$/i;
/** The fields that make a key expire, if they are beside a value. */
const lifetimeName = /^(?:kvExpiresAtMs|ttlMs|ttl)$/i;
const isoExample = "a date such as 2030-01-31T12:00:00Z";

function lacksDigits(number: string): boolean {
  const [, fraction = "", exponent = 0] = /^\d+(?:\.(\d+))?e\+?(\d+)$/i.exec(number) ?? [];
  return fraction.length < Number(exponent);
}

/** Databases and Python print a space in place of the `T`, and offsets such as `+01` or `+0100`. */
function asIsoDate(text: string): string {
  const [, day, time, hours, minutes = "00"] =
    /^([\d-]{10})[T ]([\d:.]+) ?(?:Z|([+-]\d\d)(?::?(\d\d))?)$/.exec(text) ?? [];
  return day === undefined ? text : `${day}T${time}${hours ?? "+00"}:${minutes}`;
}

function dateIn(value: unknown): number {
  const text = plainText(value);
  const ms = decimal.test(text) ? Math.floor(Number(text)) : isoDateMs(asIsoDate(text));
  if (ms >= dateMsMin && ms <= dateMsMax) return ms;
  const advice = `use milliseconds since 1970 or ${isoExample}, in the years 2000 to 9999`;
  throw new InputProblem(null, `is wrong: "kvExpiresAtMs" is ${shortened(text)}; ${advice}`);
}

/** A date may be further away than the longest time to live. */
function heldTtlMs(ttlMs: unknown): number {
  if (isGiven(ttlMs)) return Math.min(ttlMsMax, millisecondsIn("ttlMs", ttlMs) || 1);
  throw new InputProblem(null, 'has a date, but no "ttlMs"; add it, or leave out --hold-dates');
}

/** A column that seems to have different keys often has repeated ones. */
class RepeatedKeys {
  readonly #keys = new Set<string>();
  #keyLengths = 0;
  #last = "";
  /** Keys in ascending order, as in an export, are different even if they are not remembered. */
  #isAscending = true;
  /** Values that a later one with the same key has replaced, and the first key with one. */
  #replaced = 0;
  #example: string | null = null;

  /** Returns whether the key is known to be repeated. */
  add(key: string): boolean {
    this.#isAscending &&= compareKeys(this.#last, key) < 0;
    this.#last = key;
    if (this.#keys.has(key)) {
      this.#replaced++;
      this.#example ??= key;
      return true;
    }
    this.#keyLengths += key.length;
    if (this.#keyLengths <= knownKeysLengthMax) this.#keys.add(key);
    return false;
  }

  notes(existing: Existing): string[] {
    if (existing === "skip") return [];
    if (existing === "compare") {
      const rule = "without --replace, a later line with another value is an error";
      const example = this.#example;
      return example === null ? [] : [`keys are repeated, such as ${renderKey(example)}: ${rule}`];
    }
    const notes: string[] = [];
    const advice = "each key keeps the last one";
    if (this.#example !== null) {
      const lost = counted(this.#replaced, "value was replaced", "values were replaced");
      notes.push(
        `${lost}, because keys are repeated, such as ${renderKey(this.#example)}: ${advice}`,
      );
    }
    if (this.#keyLengths > knownKeysLengthMax && !this.#isAscending) {
      notes.push(`only repetitions of the first ${this.#keys.size} keys were looked for`);
    }
    return notes;
  }
}
