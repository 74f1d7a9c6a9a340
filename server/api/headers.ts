/**
 * Request headers with which a client controls what happens: `If-Match` and `If-None-Match` (RFC 9110 §13.1),
 * `Idempotency-Key`, `Accept`; and the headers in which an answer says how recent it is.
 */

import { createHash } from "node:crypto";
import type { RequestHead } from "./http/answer.ts";
import { parseEntityTags, type TagComparison } from "./http/entity-tags.ts";
import { type Failure, type Result, badRequest } from "../store/failure.ts";
import type { RowMatch, WriteOptions, ReadMeta, ReadOptions, Revised } from "../store/options.ts";
import { conditionsMax } from "../state/commands/transaction.ts";
import { requestKeyBytesMax } from "../state/commands/command.ts";

// ------------------------------------------------------------------ conditions

export type Conditions = Pick<WriteOptions, "ifMatch" | "ifNoneMatch">;

const unconditional = { ok: true, conditions: {} } as const;

/** The conditions of a write. The store checks them when it executes the write. */
export function conditionsOf({ headers }: RequestHead): Result<{ conditions: Conditions }> {
  const match = headers.get("if-match");
  const noneMatch = headers.get("if-none-match");
  if (match === null && noneMatch === null) return unconditional;
  const ifMatch = match === null ? undefined : matchOf(match, "strong");
  const ifNoneMatch = noneMatch === null ? undefined : matchOf(noneMatch, "weak");
  if (ifMatch === null) return invalidTags("if-match");
  if (ifNoneMatch === null) return invalidTags("if-none-match");
  const conditions = {
    ...(ifMatch === undefined ? {} : { ifMatch }),
    ...(ifNoneMatch === undefined ? {} : { ifNoneMatch }),
  };
  return { ok: true, conditions };
}

/** The condition that the row at revision `found` did not meet. Undefined if there was no condition. */
export function failedCondition(
  { ifMatch, ifNoneMatch }: Conditions,
  found: number | undefined,
): string | undefined {
  if (ifMatch !== undefined && !isMatched(ifMatch, found)) return "if-match";
  return ifNoneMatch === undefined ? undefined : "if-none-match";
}

/**
 * What the conditions of a read say about a resource at `revision`: null if the read is answered as
 * usual, "unchanged" if the client already has this revision.
 */
export function readCondition(
  { headers }: RequestHead,
  revision: number,
): Failure | "unchanged" | null {
  const match = headers.get("if-match");
  if (match !== null) {
    const wanted = matchOf(match, "strong");
    if (wanted === null) return invalidTags("if-match");
    if (!isMatched(wanted, revision)) return revisionMismatch(revision);
  }
  const known = headers.get("if-none-match");
  const seen = known === null ? null : matchOf(known, "weak");
  return seen !== null && isMatched(seen, revision) ? "unchanged" : null;
}

/** The failure if `If-Match` does not name the current revision. */
export const revisionMismatch = (revision: number): Failure => ({
  ok: false,
  code: "condition_failed",
  detail: `\`If-Match\` does not hold: the current ETag is "${revision}"; read it again and decide anew`,
  field: "if-match",
  revision,
});

/** `found` is undefined if there is no row. */
export function isMatched(match: RowMatch, found: number | undefined): boolean {
  if (found === undefined) return false;
  return match === "*" || match === found || (typeof match === "object" && match.includes(found));
}

/** Returns null if the header is malformed or has too many ETags. ETags that are not revisions match no row. */
export function matchOf(text: string, comparison: TagComparison): RowMatch | null {
  const tags = parseEntityTags(text, comparison);
  if (tags === null || tags === "*") return tags;
  const isRevision = (tag: string): boolean =>
    /^(?:0|[1-9]\d{0,15})$/.test(tag) && Number.isSafeInteger(Number(tag));
  const revisions = [...new Set(tags.filter(isRevision).map(Number))];
  if (revisions.length > conditionsMax) return null;
  return revisions.length === 1 ? (revisions[0] ?? null) : revisions;
}

export const invalidTags = (name: string): Failure =>
  badRequest(
    `\`${name}\` is not a list of ETags; use *, or at most ${conditionsMax} ETags such as "12", with quotes`,
    name,
  );

// ------------------------------------------------------------------ `Idempotency-Key`

export type Idempotency = Pick<WriteOptions, "idempotencyKey" | "fingerprint">;

const keyHeader = "idempotency-key";
const repeatable = { ok: true, idempotency: {} } as const;

/**
 * The options with which the store executes a write at most once. The fingerprint tells two requests with
 * the same key apart: they are equal if their methods, targets and bodies are equal.
 */
export function idempotencyOf(
  head: RequestHead,
  { target, body }: { readonly target: string; readonly body: Uint8Array },
): Result<{ readonly idempotency: Idempotency }> {
  const keyed = idempotencyKeyOf(head);
  if (!keyed.ok || keyed === repeatable) return keyed;
  const hash = createHash("sha256").update(`${head.method} ${target}\n`).update(body);
  const fingerprint = new Uint8Array(hash.digest());
  return { ok: true, idempotency: { ...keyed.idempotency, fingerprint } };
}

/** The idempotency key without a fingerprint. The store then takes a hash of its command. */
export function idempotencyKeyOf({
  headers,
}: RequestHead): Result<{ readonly idempotency: Idempotency }> {
  const idempotencyKey = headers.get(keyHeader);
  if (idempotencyKey === null) return repeatable;
  if (idempotencyKey.length > requestKeyBytesMax || !/^[ -~]+$/.test(idempotencyKey)) {
    const form = `1 to ${requestKeyBytesMax} printable ASCII characters`;
    return badRequest(`the \`${keyHeader}\` is invalid; use ${form}`, keyHeader);
  }
  return { ok: true, idempotency: { idempotencyKey } };
}

// ------------------------------------------------------------------ others

/** Whether `Accept` names `mediaType`, which is in lower case. */
export const accepts = ({ headers }: RequestHead, mediaType: string): boolean =>
  headers.get("accept")?.toLowerCase().includes(mediaType) === true;

export const revisionHeaderOf = ({ revision, revisions }: Revised): Record<string, string> =>
  revisions === undefined
    ? { "X-KV-Revision": String(revision) }
    : { "X-KV-Revisions": revisions.join(",") };

/** The headers that say how a read was answered, with the bound that the client asked for. */
export function readHeaders(answer: ReadMeta, asked: ReadOptions): Record<string, string> {
  const headers: Record<string, string> = { "X-KV-Level": answer.level };
  if (answer.level === "local" && typeof answer.ageMs === "number") {
    headers["X-KV-Age"] = String(Math.round(answer.ageMs));
  }
  if (asked.minRevision !== undefined) headers["X-KV-Min-Revision"] = String(asked.minRevision);
  return headers;
}
