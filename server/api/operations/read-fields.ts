/** The parameters that say how recent a read must be, their flags, and the headers that say how recent the answer is. */

import * as v from "valibot";
import { defaultLimits } from "../../limits.ts";
import {
  countField,
  documented,
  natural,
  optionalField,
  withTraits,
  type Field,
  type ValuesOf,
} from "../../store/field.ts";
import type { ReadLevel, ReadMeta, ReadOptions, Revised } from "../../store/options.ts";
import { readHeaders, revisionHeaderOf } from "../headers.ts";
import type { HttpAnswer } from "../http/answer.ts";
import { jsonAnswer, jsonKind, revisionHeaders } from "./answer-kinds.ts";
import { heldAtMost, timeParameter } from "./common-fields.ts";

const readLevels: readonly ReadLevel[] = ["linearizable", "lease", "local"];

const levelField = withTraits(v.picklist(readLevels, "linearizable, lease or local"), {
  label: "LEVEL",
});

export const revisionField = withTraits(
  countField(0, Number.MAX_SAFE_INTEGER, "a revision, such as `X-KV-Revision` of an answer"),
  { label: "REVISION", wordForm: "a revision, such as 12" },
);

export const recencyFields = {
  level: optionalField(
    levelField,
    "`lease` lets the leader answer without a message to other nodes, and relies on their clocks. " +
      "`local` answers with the data of this node, which may be old. Default: `linearizable`.",
  ),
  min_revision: optionalField(
    revisionField,
    "Waits until the data includes this revision. 503 `stale` if it takes too long.",
  ),
  max_stale: optionalField(timeParameter, "The maximum age of a `local` answer."),
  timeout: optionalField(
    heldAtMost(timeParameter, defaultLimits.recencyWaitMsMax),
    "Maximum time to wait for `min_revision` and `max_stale`.",
  ),
};

/** The help of the flags. Commands have no flag for `timeout`, because the client tells each node how long it may wait. */
export const recencyFlags = {
  level: "Consistency: linearizable, lease or local",
  min_revision: "Read data that includes this revision",
  max_stale: "Accept data that is at most this old, such as 5s",
};

export type RecencyValues = Partial<ValuesOf<typeof recencyFields>> & {
  /** Only reads of keys have it. */
  readonly revision?: number | undefined;
};

/** `max_stale` without a `level` asks for a local read. */
export function readOptionsIn(values: RecencyValues): ReadOptions & { readonly level: ReadLevel } {
  const { level, min_revision: minRevision, max_stale: maxStaleMs, timeout: timeoutMs } = values;
  return {
    level: level ?? (maxStaleMs === undefined ? "linearizable" : "local"),
    ...(maxStaleMs !== undefined && { maxStaleMs }),
    ...(timeoutMs !== undefined && { timeoutMs }),
    ...(minRevision !== undefined && { minRevision }),
    ...(values.revision !== undefined && { revision: values.revision }),
  };
}

export const recencyHeaders = {
  ...revisionHeaders,
  "X-KV-Level": documented(
    v.picklist(readLevels),
    "The freshness of the read. `lease` only if the read lease of the leader held.",
  ),
  "X-KV-Age": documented(
    natural,
    "In a local read: milliseconds since this node last knew that its data was current.",
  ),
  "X-KV-Min-Revision": documented(
    natural,
    "The `min_revision` of the request. The answer includes it.",
  ),
};

/** A JSON answer with `recencyHeaders`. */
export const recentAnswer = (
  body: object,
  read: ReadMeta & Revised,
  asked: ReadOptions,
): HttpAnswer => jsonAnswer(200, body, { ...revisionHeaderOf(read), ...readHeaders(read, asked) });

/** Describes the answer of an operation that returns a `recentAnswer`. */
export const recentKind = <Schema extends Field>(description: string, schema: Schema) => ({
  ...jsonKind(description, schema),
  headers: recencyHeaders,
});
