/** The bytes that users store, in keys and in streams: which bodies can be stored, and the headers with which they are returned. */

import { contentTypeBytesMax } from "../state/commands/row.ts";
import { badRequest, invalidValue, type Failure } from "../store/failure.ts";
import type { RequestHead } from "./http/answer.ts";

/** Printable ASCII only, because a GET returns the type in a header. */
export const contentTypeForm: RegExp = /^[ -~]+$/;

/**
 * A value may be a web page that an attacker has stored. These headers make a browser show it without scripts
 * and without an origin, and keep pages of other sites from embedding it.
 */
export const valueHeaders = {
  "Content-Security-Policy": "default-src 'none'; sandbox",
  "X-Content-Type-Options": "nosniff",
  "Cross-Origin-Resource-Policy": "same-origin",
  "Cache-Control": "no-cache",
};

/**
 * Null if the body can be stored as it is. RFC 9110 §9.3.4: a server must not store a part of a value as the
 * whole. A content encoding is not stored, so a reader could not decode the value.
 */
export function unsupportedContent(
  { method, headers }: RequestHead,
  contentType: string | null,
): Failure | null {
  if (contentType !== null) {
    if (contentType.length > contentTypeBytesMax || !contentTypeForm.test(contentType)) {
      const form = `1 to ${contentTypeBytesMax} printable ASCII characters`;
      return invalidValue("content-type", contentType, form);
    }
  }
  if (headers.has("content-range")) {
    return badRequest(
      `a ${method} cannot store a part of a value; send the whole value, without \`Content-Range\``,
      "content-range",
    );
  }
  const coding = headers.get("content-encoding");
  if (coding === null || coding.toLowerCase() === "identity") return null;
  return {
    ok: false,
    code: "unsupported_media_type",
    detail:
      "`Content-Encoding` is not stored; send the value without it, and describe it in Content-Type",
    field: "content-encoding",
  };
}
