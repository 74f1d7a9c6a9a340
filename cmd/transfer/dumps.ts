/**
 * Recognizes the dumps of other stores by their fields, and gives their records the fields of an export:
 *
 *   Consul     {"key", "flags", "value"}, or {"Key", "Flags", "Value"} over HTTP; the value is base64
 *   etcd       {"key", "mod_revision", "value"} in the list "kvs"; key and value are base64
 *   Wrangler   {"key", "value"} with "base64", "expiration" or "expiration_ttl"; times are seconds
 *
 * A dump may also have one record on each line. Decoding accepts every record that resembles one of a dump. Unless the user
 * asks for it, only a file whose records all have the exact form is decoded (`dump-detection.ts`).
 */

import { Buffer, isUtf8 } from "node:buffer";
import { ttlMsMax } from "../../server/state/commands/command.ts";
import { InputProblem, keyNameOf, type EntryNames } from "./entry.ts";
import { isNumber, isObject, plainText, type RecordFields } from "./record-fields.ts";

export const plainAdvice = "--format plain-json takes the file as it is written";
export const dumpAdvice = "--format dump decodes it";

/** Which files are read as dumps: none, those with the exact form of one, or all that resemble one. */
export type DumpReading = "never" | "exact" | "resembling";

/** Other names are a choice that a dump does not offer. */
export const mayBeDump = (names: EntryNames): boolean =>
  /^key value$/i.test(`${keyNameOf(names)} ${names.value ?? "value"}`);

export interface DumpRecord {
  /** The name of the store. */
  readonly store: string;
  /** Null if the key has expired. */
  readonly fields: RecordFields | null;
}

/** Null if the record is not one of a dump. Throws an `InputProblem` without a line. */
export function dumpRecord(fields: RecordFields, nowMs: number): DumpRecord | null {
  const store = storeResembling(fields);
  if (store === null) return null;
  const decode = { Consul: ofConsul, etcd: ofEtcd, Wrangler: ofWrangler }[store];
  return { store, fields: decode(fields, nowMs) };
}

type Store = "Consul" | "etcd" | "Wrangler";

export function storeResembling(fields: RecordFields): Store | null {
  if (resemblesConsul(fields)) return "Consul";
  if (typeof fields["key"] !== "string") return null;
  if ("mod_revision" in fields) return "etcd";
  const { base64, expiration, expiration_ttl: ttl } = fields;
  const isWrangler = typeof base64 === "boolean" || isNumeric(expiration) || isNumeric(ttl);
  return isWrangler && "value" in fields ? "Wrangler" : null;
}

/** The records of a dump, as the store's own tool writes or accepts them. A new form must not change an import that succeeds without it. */
export interface DumpForm {
  readonly store: Store;
  readonly fits: (fields: RecordFields, nowMs: number) => boolean;
  /** If ordinary records fit too: at least one record of the file must pass this check. */
  readonly shows?: (fields: RecordFields, nowMs: number, names: EntryNames) => boolean;
}

export const dumpForms: readonly DumpForm[] = [
  { store: "Consul", fits: isOfConsulExport },
  { store: "Consul", fits: isOfConsulResponse },
  { store: "Consul", fits: isOfEditedConsul, shows: lacksKeyOrValue },
  { store: "etcd", fits: isOfEtcd },
  { store: "Wrangler", fits: isOfWrangler, shows: showsWrangler },
];

const isBase64 = (text: unknown): boolean =>
  typeof text === "string" && Buffer.from(text, "base64").toString("base64") === text;

const isCount = (value: unknown): boolean => isNumber(value) && /^\d+$/.test(plainText(value));

const hasOnly = (fields: RecordFields, names: RegExp): boolean =>
  Object.keys(fields).every((name) => names.test(name));

/** These names are common in other data, so their order counts too. */
function isOfConsulExport(fields: RecordFields): boolean {
  const { key, flags, value } = fields;
  const isNamed = /^key,flags,value(?:,namespace)?(?:,partition)?$/.test(
    Object.keys(fields).join(),
  );
  return isNamed && typeof key === "string" && isCount(flags) && isBase64(value);
}

function isOfConsulResponse(fields: RecordFields): boolean {
  const { Key, Value, Flags, LockIndex, CreateIndex, ModifyIndex } = fields;
  const hasCounts = [Flags, LockIndex, CreateIndex, ModifyIndex].every(isCount);
  const hasValue = Value === null || isBase64(Value);
  return typeof Key === "string" && hasCounts && hasValue && hasOnly(fields, consulNames);
}

/** A script may have reordered the fields, or removed the indexes. */
function isOfEditedConsul(fields: RecordFields): boolean {
  const value = fields["key" in fields ? "value" : "Value"];
  return resemblesConsul(fields) && (value === null || isBase64(value));
}

/** Such a record cannot be stored as it is written. */
function lacksKeyOrValue(fields: RecordFields, _nowMs: number, names: EntryNames): boolean {
  return !Object.hasOwn(fields, keyNameOf(names)) || fields[names.value ?? "value"] === null;
}

/** The gateway of etcd writes numbers as strings. */
function isOfEtcd(fields: RecordFields): boolean {
  const { key, value = "", create_revision: created, mod_revision: changed, version } = fields;
  const isNamed = hasOnly(fields, /^(?:key|value|(?:create|mod)_revision|version|lease)$/);
  return isNamed && [key, value].every(isBase64) && [created, changed, version].every(isNumeric);
}

/** Workers KV accepts no shorter time to live. */
const wranglerTtlSecondsMin = 60;
/** Workers KV did not exist before 2018. A smaller number is something else, such as the date 20270101. */
const wranglerTimeSecondsMin = Date.UTC(2018, 0) / 1_000;

function isOfWrangler(fields: RecordFields, nowMs: number): boolean {
  const { key, value, base64, expiration, expiration_ttl: ttl } = fields;
  if (!hasOnly(fields, /^(?:key|value|base64|expiration|expiration_ttl|metadata)$/)) return false;
  if (typeof key !== "string" || typeof value !== "string") return false;
  if (base64 === true ? !isBase64(value) : (base64 ?? false) !== false) return false;
  const isWithin = (time: unknown, min: number, maxMs: number): boolean => {
    const seconds = secondsIn(time);
    return seconds === 0 || (seconds >= min && 1_000 * seconds <= maxMs);
  };
  return (
    isWithin(ttl, wranglerTtlSecondsMin, ttlMsMax) &&
    isWithin(expiration, wranglerTimeSecondsMin, nowMs + ttlMsMax)
  );
}

/** An `expiration` in the past does not count: Wrangler rejects it, and the import would drop the key. */
function showsWrangler(fields: RecordFields, nowMs: number): boolean {
  const { base64, expiration, expiration_ttl: ttl } = fields;
  return typeof base64 === "boolean" || secondsIn(ttl) > 0 || 1_000 * secondsIn(expiration) > nowMs;
}

/** 0 if there is no time, and NaN if it is not a number. */
const secondsIn = (time: unknown): number =>
  isNumber(time ?? 0) ? Number(plainText(time ?? 0)) : Number.NaN;

/** Tools that pass JSON on may turn numbers into strings. */
const isNumeric = (value: unknown): boolean =>
  isNumber(value) || (typeof value === "string" && /^\d+$/.test(value));

const consulNames =
  /^(?:key|flags|value|namespace|partition|session|(?:lock|create|modify)index)$/i;

function resemblesConsul(fields: RecordFields): boolean {
  const { key = fields["Key"], flags = fields["Flags"], value = fields["Value"] } = fields;
  // Over HTTP, an empty value is null.
  const isShaped = typeof key === "string" && (typeof value === "string" || value === null);
  return isShaped && isNumeric(flags) && hasOnly(fields, consulNames);
}

function ofConsul(fields: RecordFields): RecordFields {
  const { key = fields["Key"], flags = fields["Flags"], value = fields["Value"] } = fields;
  const { namespace = fields["Namespace"], partition = fields["Partition"], Session } = fields;
  const valueBase64 = checked(value ?? "", "Consul", "value");
  const lost = { flags: plainText(flags) === "0" ? null : flags, namespace, partition };
  return { key, valueBase64, lease: Session, ...lost };
}

/** etcd leaves out an empty value. */
function ofEtcd({ key, value, lease = 0 }: RecordFields): RecordFields {
  const bytes = Buffer.from(checked(key, "etcd", "key"), "base64");
  if (!isUtf8(bytes)) throw new InputProblem(null, "has a key that is not UTF-8; keys are text");
  const valueBase64 = checked(value ?? "", "etcd", "value");
  return { key: bytes.toString(), valueBase64, lease: plainText(lease) === "0" ? null : lease };
}

/** `expiration` is a time since 1970. `expiration_ttl` counts from the import, and has precedence. */
function ofWrangler(fields: RecordFields, nowMs: number): RecordFields | null {
  const { value, base64 = null, expiration = null, expiration_ttl: ttl = null, ...others } = fields;
  if (base64 !== null && typeof base64 !== "boolean") {
    throw wrong("Wrangler", '"base64" is not true or false');
  }
  const content = base64 ? { valueBase64: checked(value, "Wrangler", "value") } : { value };
  const [name, time] = ttl === null ? ["expiration", expiration] : ["expiration_ttl", ttl];
  const timeMs = 1_000 * Number(plainText(time ?? 0));
  // Wrangler takes 0 for no time.
  if (timeMs === 0) return { ...others, ...content };
  const ttlMs = Math.ceil(ttl === null ? timeMs - nowMs : timeMs);
  if (!(timeMs > 0 && ttlMs <= ttlMsMax)) {
    throw wrong("Wrangler", `"${name}" is not a time in seconds within the next 3650 days`);
  }
  const date = ttl === null && { kvExpiresAtMs: Math.ceil(timeMs) };
  return ttlMs > 0 ? { ...others, ...content, ttlMs, ...date } : null;
}

const wrong = (store: string, what: string): InputProblem =>
  new InputProblem(null, `looks like a dump of ${store}, but ${what} (${plainAdvice})`);

/** Returns the base64 with padding. */
function checked(text: unknown, store: string, name: string): string {
  const encoded = typeof text === "string" ? Buffer.from(text, "base64").toString("base64") : null;
  if (encoded !== null && (encoded === text || encoded.replace(/=+$/, "") === text)) return encoded;
  throw wrong(store, `a ${name} is not base64`);
}

export const resemblanceNote = (store: Store): string =>
  `read as it is written, because it only resembles a dump of ${store}; ${dumpAdvice}`;

export const undecodedWarning = (what: string): string =>
  `warning: --format json takes this ${what} as it is written; ${dumpAdvice}, and --format plain-json omits this warning`;

export interface DocumentOptions {
  readonly dumps: DumpReading;
  /** Is called with what was skipped or guessed. */
  readonly note: (text: string) => void;
  /** Is called with the reason if a possible dump is read as it is written. */
  readonly noteUndecoded: (text: string) => void;
}

/** The records in an answer of `etcdctl get -w json` or of etcd's gateway. Null if `document` is not one. */
export function etcdRecords(
  document: RecordFields,
  { dumps, note, noteUndecoded }: DocumentOptions,
): readonly RecordFields[] | null {
  // etcd leaves out an empty list, and a count of 0.
  const { header, kvs = [], count = 0, more: _more, ...others } = document;
  if (!isObject(header) || Object.keys(others).length > 0) return null;
  if (!Array.isArray(kvs) || !kvs.every(isObject)) return null;
  if (!hasOnly(header, etcdHeaderNames)) return null;
  const isExact = "cluster_id" in header && "revision" in header && kvs.every(isOfEtcd);
  if (dumps === "never") {
    if (isExact) noteUndecoded(undecodedWarning("dump of etcd"));
    return null;
  }
  if (dumps === "exact" && !isExact) {
    noteUndecoded(resemblanceNote("etcd"));
    return null;
  }
  if (Number(plainText(count)) > kvs.length) {
    const counts = `${kvs.length} of ${plainText(count)} keys`;
    note(`the dump of etcd has only ${counts}; make it without --limit and --count-only`);
  }
  if (kvs.length > 0 && !kvs.some((record) => "value" in record)) {
    note("all values in the dump of etcd are empty, as if it was made with --keys-only");
  }
  return kvs.map((record) => ({ mod_revision: 0, ...record }));
}

const etcdHeaderNames = /^(?:cluster_id|member_id|revision|raft_term)$/;

/** `wrangler kv bulk get` prints this line after its JSON. */
export const wranglerEnd = "\nSuccess!";

/**
 * The records in the output of `wrangler kv bulk get`. Null if `document` is not one. With `--local`, each value is
 * in an object, and with `--remote` it is not. Only `wranglerEnd` tells both from other objects. A key that does not exist has null.
 */
export function wranglerRecords(
  document: RecordFields,
  { hasEnd, dumps, note, noteUndecoded }: DocumentOptions & { readonly hasEnd: boolean },
): readonly RecordFields[] | null {
  if (dumps === "never") {
    if (hasEnd) noteUndecoded(undecodedWarning("dump of Wrangler"));
    return null;
  }
  const members = Object.entries(document);
  const areWrapped =
    members.some(([, each]) => each !== null) &&
    members.every(([, each]) => each === null || isWrapped(each));
  if (!areWrapped && !hasEnd) return null;
  if (dumps === "exact" && !hasEnd) {
    noteUndecoded(resemblanceNote("Wrangler"));
    return null;
  }
  note(`read as the output of wrangler kv bulk get; ${plainAdvice}`);
  const records = members
    .map(([key, each]) => ({ key, value: each, ...(areWrapped && (each as RecordFields)) }))
    .filter(({ value }) => value !== null);
  const missing = members.length - records.length;
  if (missing > 0) note(`skipped ${missing} of ${members.length} keys, because they have no value`);
  return records;
}

const isWrapped = (member: unknown): boolean =>
  isObject(member) &&
  (typeof member["value"] === "string" || member["value"] === null) &&
  hasOnly(member, /^(?:value|metadata|expiration)$/);
