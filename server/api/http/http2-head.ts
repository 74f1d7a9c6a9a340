/** Checks the headers of an HTTP/2 request, and makes the same `Head` of them as of an HTTP/1.1 request. No I/O. */

import {
  fieldsMax,
  fieldName,
  HeaderFields,
  lengthForm,
  unsupportedExpectation,
  type Head,
  type HeadResult,
} from "./head.ts";
import { parseHost } from "./host.ts";

/** A tab, or any character of Latin-1 that is not a control character. */
const plainValue = /^[\t -~\x80-\xff]*$/;
const plainTarget = /^[!-~\x80-\xff]+$/;

/** Headers about one connection. RFC 9113 §8.2.2 forbids them, because a proxy could understand them differently. */
const ofConnection: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

const reject = (detail: string): HeadResult => ({ ok: false, detail, status: 400 });

/** `fields` are names and values in turn. Names with a colon are part of the request line in HTTP/1.1. */
export function parseHttp2Head(fields: readonly string[], hasBody: boolean): HeadResult {
  const headers = new HeaderFields();
  const line = new Map<string, string>();
  for (let at = 0; at + 1 < fields.length; at += 2) {
    const name = fields[at] ?? "";
    const value = fields[at + 1] ?? "";
    if (name.startsWith(":")) {
      if (line.has(name)) return reject(`it has more than one \`${name}\``);
      line.set(name, value);
      continue;
    }
    if (!fieldName.test(name) || name !== name.toLowerCase()) {
      return reject("invalid header name; names consist of lower-case letters, digits and hyphens");
    }
    if (ofConnection.has(name)) return reject(`HTTP/2 does not allow the header \`${name}\``);
    if (!plainValue.test(value)) return reject("its head contains a control character");
    if (headers.count >= fieldsMax) return reject(`it has more than ${fieldsMax} headers`);
    headers.add(name, value);
  }
  const method = line.get(":method") ?? "";
  // CONNECT has no path, and no route allows it.
  const target = line.get(":path") ?? "*";
  if (!fieldName.test(method) || !plainTarget.test(target)) {
    return reject("its `:method` or its `:path` is malformed");
  }
  const host = line.get(":authority") ?? headers.get("host");
  if (host === null || parseHost(host) === null) {
    return reject("its `:authority` is not HOST or HOST:PORT");
  }
  headers.set("host", host);
  const declared = headers.get("content-length");
  if (declared !== null && !lengthForm.test(declared)) {
    return reject("its Content-Length is not one decimal number");
  }
  if (!hasBody && Number(declared) > 0) {
    return reject("its body is shorter than its Content-Length");
  }
  const length = declared === null ? "chunked" : Number(declared);
  const expects = headers.get("expect");
  const body = hasBody ? length : 0;
  const awaitsContinue = expects !== null && body !== 0;
  const head: Head = {
    method,
    target,
    headers,
    body,
    isKeepAlive: true,
    awaitsContinue,
    takesChunks: true,
  };
  return unsupportedExpectation(expects) ?? { ok: true, head };
}
