/** Translates the results and errors of the client into those of the interface `Store`. */

import { KvError, type Reply } from "../../client/client.ts";
import { SilentNodes } from "../../client/requests/history-gaps.ts";
import { headerOf, revisionOf } from "../../client/requests/reply.ts";
import type { Row } from "../../server/state/commands/row.ts";
import {
  failureReason,
  isFailureCode,
  type Failure,
  type FailureCode,
  type Result,
} from "../../server/store/failure.ts";
import type { ReadMeta } from "../../server/store/options.ts";
import { index } from "../../server/raft/entry.ts";
import { withDecodedReason } from "../../server/store/failure-reason.ts";

/** A node knows only programs that send headers. */
export const withTokenAdvice = (detail: string): string =>
  detail.replace(
    "send `Authorization: Bearer TOKEN`",
    "use --token-file, or KV_TOKEN_FILE or KV_TOKEN",
  );

/** The result of `ask`, or the failure that its `KvError` stands for. */
export async function answered<T extends object>(ask: () => Promise<T>): Promise<Result<T>> {
  try {
    return { ok: true, ...(await ask()) };
  } catch (error) {
    if (KvError.is(error)) return failureOf(error);
    throw error;
  }
}

export function failureOf(error: KvError): Failure {
  const { outcome, field, succeeded, oldestRevision, leader, retryAfterSeconds } = error;
  // For a missing key, the client has the revision 0, and a failure has no revision.
  const revision = error.revision === 0 ? undefined : error.revision;
  const more = { outcome, field, revision, succeeded, oldestRevision, leader, retryAfterSeconds };
  const { keys, shard, refusal, duplicate } = error;
  const given = Object.entries({ ...more, keys, shard, refusal, duplicate }).filter(
    ([, value]) => value !== undefined,
  );
  const detail = withTokenAdvice(error.message);
  const failure: Failure = { ok: false, code: codeOf(error), detail, ...Object.fromEntries(given) };
  return error.cause instanceof SilentNodes
    ? { ...failure, [failureReason]: { kind: "silentNodes" } }
    : withDecodedReason(failure);
}

function codeOf({ code, status, outcome }: KvError): FailureCode {
  // A write that may have arrived somewhere has reached a node, so the node is not unreachable.
  if (code === "aborted" || (code === "unreachable" && outcome === "unknown")) return "timeout";
  if (isFailureCode(code)) return code;
  return status !== null && status >= 400 && status < 500 ? "bad_request" : "internal";
}

/** How recent the answer to a read is. */
export function recencyOf(reply: Reply): ReadMeta {
  const level = headerOf(reply, "x-kv-level");
  if (level !== "local") return { level: level === "lease" ? level : "linearizable" };
  const age = headerOf(reply, "x-kv-age");
  return { level: "local", ageMs: age === null ? null : Number(age) };
}

/** The revision in the headers. Undefined if there is none. */
export function revisionIn(reply: Reply, name = "x-kv-revision"): Row["revision"] | undefined {
  const text = headerOf(reply, name) ?? "";
  return /^\d{1,16}$/.test(text) ? index(Number(text)) : undefined;
}

/** The revision in the headers of an answer that always has one. `outcome` is that of a write. */
export const mustRevisionIn = (reply: Reply, outcome?: "unknown"): Row["revision"] =>
  index(revisionOf(reply, outcome));
