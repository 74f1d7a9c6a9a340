/**
 * Keys in request paths: `/v1/kv/KEY`, where KEY is the rest of the path, percent-decoded once.
 *
 * Keys are read from the request target as the client sent it, and never from a parsed URL. A URL parser
 * removes dot segments, even percent-encoded ones, so a write to `a/../b` would change the key `b`.
 */

import { Buffer } from "node:buffer";
import { type Failure, type Result, badRequest } from "../failure.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import { plainTargetOf } from "./keyspace-path.ts";

export const keyPathPrefix = "/v1/kv/";

/** Followed by a base and a key (see `server/domains/keys/unstorage.ts`). */
export const basePathPrefix = "/v1/unstorage/";

/** Whether `target` names a key, or a folder of keys. */
export const isOfKeys = (target: string): boolean =>
  [keyPathPrefix, basePathPrefix].some((prefix) => plainTargetOf(target).startsWith(prefix));

/** The longest path of a valid key, with every byte escaped. */
const escapedKeyCharactersMax = 3 * keyBytesMax;

/** Characters that must be escaped in a path. Some clients change a path that contains them. */
const unescaped = /[^!-~]|[\\#]/;
const badEscape = /%(?![0-9A-Fa-f]{2})/;

/**
 * The path and query of a request. `target` is what the client sent, if the server knows it. Otherwise they are
 * taken from the text of the URL, after its scheme and host.
 */
export function targetOf(request: Request, target: string | undefined): string {
  if (target !== undefined) return target;
  const url = request.url;
  const slash = url.indexOf("/", url.indexOf("://") + 3);
  return slash < 0 ? "/" : url.slice(slash);
}

const plainKeyPath = /^\/v1\/kv\/[!$&->@-[\]-~]+$/;
/** The steps of one request ask in a row. */
let lastPlainPath: string | null = null;

/** Whether `target` is the path of a valid key, without escapes, quotes and a query. Most targets are, and need no other check. */
export function isPlainKeyPath(target: string): boolean {
  if (target === lastPlainPath) return true;
  const { length } = target;
  if (length > keyBytesMax || !plainKeyPath.test(target) || target[length - 1] === ":")
    return false;
  lastPlainPath = target;
  return true;
}

/** The path of a target, without its query. */
export function pathOf(target: string): string {
  const questionMarkAt = target.indexOf("?");
  return questionMarkAt < 0 ? target : target.slice(0, questionMarkAt);
}

/** The query of a target without its question mark. Empty if there is none. */
export function queryOf(target: string): string {
  const questionMarkAt = target.indexOf("?");
  return questionMarkAt < 0 ? "" : target.slice(questionMarkAt + 1);
}

export const keyTooLong: Failure = {
  ok: false,
  code: "key_too_long",
  detail: `the key is longer than ${keyBytesMax} bytes; use a shorter key`,
  field: "key",
};

/** The key in `path`, which starts with `keyPathPrefix`: 1 to `keyBytesMax` bytes of UTF-8. */
export function keyOfPath(path: string): Result<{ readonly key: string }> {
  const raw = path.slice(keyPathPrefix.length);
  if (raw === "") {
    return badRequest("the key is empty; add it to the path, as in /v1/kv/KEY", "key");
  }
  if (raw.length > escapedKeyCharactersMax) return keyTooLong;
  if (isFolderPath(path)) {
    return badRequest(
      "a path that ends in `/:` names a folder of keys, not a key; write a literal `:` as %3A",
      "key",
    );
  }
  const decoded = decodedPath(raw);
  return decoded.ok ? checkLength(decoded.text) : decoded;
}

/** Decodes the rest of a path, once. The result is UTF-8 without NUL. */
export function decodedPath(raw: string): Result<{ readonly text: string }> {
  if (unescaped.test(raw)) {
    return badRequest(
      "the path contains a character that must be percent-encoded, such as a space (%20)",
      "key",
    );
  }
  return raw.includes("%") ? unescape(raw) : { ok: true, text: raw };
}

/** Whether `path` names a folder: all keys that begin with the text before the `:`. */
export const isFolderPath = (path: string): boolean => path.endsWith("/:");

/** The prefix that all keys of a folder have: the text before the `:`. */
export function folderOfPath(path: string): Result<{ readonly prefix: string }> {
  const raw = path.slice(keyPathPrefix.length, -1);
  if (raw === "") return { ok: true, prefix: "" };
  const named = keyOfPath(keyPathPrefix + raw);
  return named.ok ? { ok: true, prefix: named.key } : named;
}

function unescape(raw: string): Result<{ readonly text: string }> {
  if (badEscape.test(raw)) {
    return badRequest(
      "a `%` in the path is not followed by two hex digits; write a literal `%` as %25",
      "key",
    );
  }
  let key: string;
  try {
    key = decodeURIComponent(raw);
  } catch {
    return badRequest(
      "the escapes in the path are not valid UTF-8; encode the key as UTF-8 first",
      "key",
    );
  }
  if (key.includes("\0")) {
    return badRequest("the key contains a NUL byte (%00), which keys cannot have", "key");
  }
  return { ok: true, text: key };
}

function checkLength(key: string): Result<{ readonly key: string }> {
  // A UTF-16 code unit takes at most three bytes in UTF-8. So most keys need no exact count.
  if (key.length * 3 > keyBytesMax && Buffer.byteLength(key) > keyBytesMax) return keyTooLong;
  return { ok: true, key };
}

/** The failure of a request that is not sent, because no path names `key`. Null if `key` is valid. */
export function unsendableKey(key: string): Failure | null {
  const bytes = Buffer.byteLength(key);
  if (bytes >= 1 && bytes <= keyBytesMax && !key.includes("\0") && key.isWellFormed()) return null;
  const detail = `a key is 1 to ${keyBytesMax} bytes of text without NUL`;
  return { ok: false, code: "bad_request", detail, outcome: "not_applied", field: "key" };
}

/** The path that names `key`. */
export const pathOfKey = (key: string): string => keyPathPrefix + pathOfName(key);

/**
 * Escapes any text as the rest of a path. Slashes are escaped too, so that `a/../b` has no dot segments. The
 * names `.` and `..` are escaped for clients that send the path unchanged. A `URL` object would still remove
 * them.
 */
export function pathOfName(name: string): string {
  const escaped = encodeURIComponent(name);
  return /^\.{1,2}$/.test(name) ? escaped.replaceAll(".", "%2E") : escaped;
}

/** Followed by the name of a queue of jobs, percent-encoded. */
export const jobPathPrefix = "/v1/jobs/";

export const pathOfJobs = (queue: string): string => jobPathPrefix + pathOfName(queue);
