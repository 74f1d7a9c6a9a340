/**
 * Recognizes the dumps of other stores by their fields, and gives their records the fields of an export:
 *
 *   Consul     {"key", "flags", "value"}, or {"Key", "Flags", "Value"} over HTTP; the value is base64
 *   etcd       {"key", "mod_revision", "value"} in the list "kvs"; key and value are base64
 *   Wrangler   {"key", "value"} with "base64", "expiration" or "expiration_ttl"; times are seconds
 *
 * Each record is recognized by itself, so a dump may also have one record on each line.
 */

import { Buffer, isUtf8 } from "node:buffer";
import { ttlMsMax } from "../../server/state/commands/command.ts";
import { InputProblem } from "./entry.ts";
import { isNumber, isObject, plainText, type RecordFields } from "./exact-json.ts";

export const plainAdvice = "--format plain-json takes the file as it is written";

export interface DumpRecord {
  /** The name of the store. */
  readonly store: string;
  /** Null if the key has expired. */
  readonly fields: RecordFields | null;
}

/** Null if the record is not one of a dump. Throws an `InputProblem` without a line. */
export function dumpRecord(fields: RecordFields, nowMs: number): DumpRecord | null {
  const consul = ofConsul(fields);
  if (consul !== null) return { store: "Consul", fields: consul };
  if (typeof fields["key"] !== "string") return null;
  if ("mod_revision" in fields) return { store: "etcd", fields: ofEtcd(fields) };
  const { base64, expiration, expiration_ttl: ttl } = fields;
  const isWrangler = typeof base64 === "boolean" || isNumeric(expiration) || isNumeric(ttl);
  return isWrangler && "value" in fields
    ? { store: "Wrangler", fields: ofWrangler(fields, nowMs) }
    : null;
}

/** Tools that pass JSON on may turn numbers into strings. */
const isNumeric = (value: unknown): boolean =>
  isNumber(value) || (typeof value === "string" && /^\d+$/.test(value));

const consulNames =
  /^(?:key|flags|value|namespace|partition|session|(?:lock|create|modify)index)$/i;

function ofConsul(fields: RecordFields): RecordFields | null {
  const { key = fields["Key"], flags = fields["Flags"], value = fields["Value"] } = fields;
  // Over HTTP, an empty value is null.
  const isShaped = typeof key === "string" && (typeof value === "string" || value === null);
  if (!isShaped || !isNumeric(flags)) return null;
  if (!Object.keys(fields).every((name) => consulNames.test(name))) return null;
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
  return ttlMs > 0 ? { ...others, ...content, ttlMs } : null;
}

const wrong = (store: string, what: string): InputProblem =>
  new InputProblem(null, `looks like a dump of ${store}, but ${what} (${plainAdvice})`);

/** Returns the base64 with padding. */
function checked(text: unknown, store: string, name: string): string {
  const encoded = typeof text === "string" ? Buffer.from(text, "base64").toString("base64") : null;
  if (encoded !== null && (encoded === text || encoded.replace(/=+$/, "") === text)) return encoded;
  throw wrong(store, `a ${name} is not base64`);
}

/** The records in an answer of `etcdctl get -w json` or of etcd's gateway. Null if `document` is not one. */
export function etcdRecords(
  document: RecordFields,
  note: (text: string) => void,
): readonly RecordFields[] | null {
  // etcd leaves out an empty list, and a count of 0.
  const { header, kvs = [], count = 0, more: _more, ...others } = document;
  if (!isObject(header) || Object.keys(others).length > 0) return null;
  if (!Array.isArray(kvs) || !kvs.every(isObject)) return null;
  if (!Object.keys(header).every((name) => etcdHeaderNames.test(name))) return null;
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
 * in an object. With `--remote` it is not, so only `wranglerEnd` tells. A key that does not exist has null.
 */
export function wranglerRecords(
  document: RecordFields,
  { hasEnd, note }: { readonly hasEnd: boolean; readonly note: (text: string) => void },
): readonly RecordFields[] | null {
  const members = Object.entries(document);
  const areWrapped =
    members.some(([, each]) => each !== null) &&
    members.every(([, each]) => each === null || isWrapped(each));
  if (!areWrapped && !hasEnd) return null;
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
  Object.keys(member).every((name) => /^(?:value|metadata|expiration)$/.test(name));
