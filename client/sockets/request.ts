/** Writes HTTP/1.1 requests (RFC 9112). */

import { bytesOf } from "../values/bytes.ts";

export interface PlainRequest {
  readonly method: string;
  /** The path with its query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string | undefined;
}

const encoder = new TextEncoder();
const nothing = new Uint8Array(0);

/** A path that a URL parser leaves as it is, except for dot segments. */
const plainPath = /^\/[\w\-.~!$&'()*+,;=:@%/?]*$/;
const dotSegment = /\/(?:\.|%2e){1,2}(?:[/?]|$)/i;
const plainName = /^[\w-]+$/;
/** Printable ASCII without spaces at its ends. */
const plainValue = /^[!-~](?:[ -~]*[!-~])?$/;
/** Fields that describe the connection or the body. `fetch` checks them. */
const ownNames =
  /^(?:host|connection|content-length|transfer-encoding|accept-encoding|keep-alive|expect|upgrade|te|trailer)$/i;

/**
 * Returns the head with the body, or null if the path or a header is not a plain one. Such a request goes to
 * `fetch`, which sends or rejects it.
 */
export function encodedRequest(
  host: string,
  { method, path, headers, body }: PlainRequest,
): Uint8Array | null {
  if (!plainPath.test(path) || dotSegment.test(path)) return null;
  let head = `${method} ${path} HTTP/1.1\r\nHost: ${host}\r\n`;
  let hasType = false;
  for (const [name, value] of Object.entries(headers)) {
    if (!plainName.test(name) || ownNames.test(name) || !plainValue.test(value)) return null;
    hasType ||= name.toLowerCase() === "content-type";
    head += `${name}: ${value}\r\n`;
  }
  // `fetch` describes a text.
  if (typeof body === "string" && !hasType) head += "Content-Type: text/plain;charset=UTF-8\r\n";
  const sent = typeof body === "string" ? bytesOf(body) : bytesIn(body);
  if (sent === null) return null;
  if (body !== undefined || method !== "GET") head += `Content-Length: ${sent.length}\r\n`;
  head += "\r\n";
  const bytes = new Uint8Array(head.length + sent.length);
  encoder.encodeInto(head, bytes);
  bytes.set(sent, head.length);
  return bytes;
}

/** Null if the body is of another kind than its type says. `fetch` takes many. */
function bytesIn(body: Uint8Array | undefined): Uint8Array | null {
  if (body === undefined) return nothing;
  if (!ArrayBuffer.isView(body)) return null;
  return new Uint8Array(body.buffer, body.byteOffset, body.byteLength);
}
