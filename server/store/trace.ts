/** The way of one write through the cluster: which node did what, and when. */

import * as v from "valibot";
import type { Result } from "./failure.ts";
import {
  documented,
  frozenList,
  indexField,
  namedObject,
  nodeIdField,
  nullableText,
  optionalField,
  termField,
  type ValueOf,
} from "./field.ts";

/**
 * In the order in which they happen:
 *
 * - `forwarded`: the node that the client asked passed the write on to the leader.
 * - `sent`: the leader sent the log entry to a follower.
 * - `written`: the entry is in the node's log, but a power loss may remove it.
 * - `synced`: the entry is on the node's disk.
 * - `acknowledged`: the follower told the leader so.
 * - `committed`: the leader knows that a majority has the entry on disk.
 * - `applied`: the node's data includes the write.
 * - `answered`: the client has its answer.
 */
export const traceStepKinds = [
  "forwarded",
  "sent",
  "written",
  "synced",
  "acknowledged",
  "committed",
  "applied",
  "answered",
] as const;

const stepJson = v.object({
  atMs: documented(v.number(), "Time since the request arrived, or since the first known step."),
  node: nodeIdField,
  step: v.picklist(traceStepKinds),
  to: optionalField(nodeIdField, "The other node, if the step is a message."),
  errorMs: optionalField(v.number(), "Maximum error of `atMs` by the clocks. Not on the leader."),
});
export type TraceStep = ValueOf<typeof stepJson>;

export const tracedKeysMax = 16;

export const traceJson = namedObject("Trace", {
  revision: indexField,
  term: termField,
  leader: documented(nodeIdField, "The leader that put the write into the log."),
  operation: documented(nullableText, "Such as `put`. Null: no client's write, or not in the log."),
  keys: documented(frozenList(v.string()), `The keys of the operation, at most ${tracedKeysMax}.`),
  tookMs: documented(v.nullable(v.number()), "From request to answer. Null: no node remembers."),
  steps: documented(frozenList(stepJson), "Ordered by time."),
  missing: documented(frozenList(nodeIdField), "Members that gave no answer, or do not remember."),
});
export type WriteTrace = ValueOf<typeof traceJson>;

export type TraceAnswer = Result<{ readonly trace: WriteTrace }>;
