/**
 * Rows, values and numbers as JSON. A value that is UTF-8 text is a string in `value`. Any other value is in
 * `valueBase64`.
 *
 * The files of this folder convert between objects and text, for the HTTP routes and for the prompt. Each file has one
 * kind of text. They do no I/O.
 */

import { Buffer } from "node:buffer";
import { dateOf, storedDate } from "../../state/commands/dates.ts";
import type { Row } from "../../state/commands/row.ts";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns undefined if `bytes` are not UTF-8. */
export function textIfUtf8(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

export function valueJson(bytes: Uint8Array): { value: string } | { valueBase64: string } {
  const value = textIfUtf8(bytes);
  if (value !== undefined) return { value };
  const { buffer, byteOffset, byteLength } = bytes;
  return { valueBase64: Buffer.from(buffer, byteOffset, byteLength).toString("base64") };
}

export function rowJson(row: Row): object {
  const { key, revision, createRevision } = row;
  const contentType = row.contentType ?? undefined;
  const { ttlMs, lease } = row;
  const expiresAtMs = dateOf(row.expiresMs);
  return {
    key,
    ...valueJson(row.value),
    contentType,
    revision,
    createRevision,
    ttlMs,
    expiresAtMs,
    lease,
  };
}

/** A row without its value, for listings with `keys`. */
export const keyJson = ({ key, revision }: Row): object => ({ key, revision });

/** A string if a JSON number, which is a double, cannot represent the integer exactly. */
export const integerJson = (value: bigint): number | string =>
  Number.isSafeInteger(Number(value)) ? Number(value) : value.toString();

/** The result of `rowJson` and `keyJson`. */
export interface JsonRow {
  readonly key: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly contentType?: string;
  readonly revision: Row["revision"];
  readonly createRevision?: Row["revision"];
  readonly ttlMs?: number;
  readonly expiresAtMs?: number;
  readonly lease?: number;
}

export function rowOfJson(json: JsonRow): Row {
  const { key, contentType = null, revision } = json;
  const createRevision = json.createRevision ?? revision;
  const row = { key, value: valueOfJson(json), contentType, revision, createRevision };
  if (json.lease !== undefined) return { ...row, lease: json.lease };
  return json.ttlMs === undefined ? row : { ...row, ...rowDeadline(json) };
}

/** The properties of a row for the deadline that a response reports. */
export function rowDeadline({
  ttlMs,
  expiresAtMs,
}: {
  readonly ttlMs?: number | undefined;
  readonly expiresAtMs?: number | undefined;
}): Pick<Row, "ttlMs" | "expiresMs"> {
  if (ttlMs === undefined) return {};
  return expiresAtMs === undefined ? { ttlMs } : { ttlMs, expiresMs: storedDate(expiresAtMs) };
}

export function valueOfJson({
  value = "",
  valueBase64,
}: {
  readonly value?: string | undefined;
  readonly valueBase64?: string | undefined;
}): Uint8Array {
  return valueBase64 === undefined ? Buffer.from(value) : Buffer.from(valueBase64, "base64");
}
