/** Encodes requests to change the cluster, and their answers, as JSON. Received ones are checked. */

import * as v from "valibot";
import { isFailureCode } from "../../store/failure.ts";
import type { ClusterAnswer, ClusterRequest } from "./membership.ts";
import { decodeConfiguration } from "../../raft/configuration.ts";
import { knownFeatures } from "../../state/keys/known-features.ts";
import { nodeIdShape, shaped, decodeJson, encodeJson } from "../../protocol/peer-json.ts";

const changeShape = v.union([
  v.strictObject({ kind: v.picklist(["promote", "remove"]), id: nodeIdShape }),
  v.strictObject({ kind: v.literal("handOver"), id: nodeIdShape, to: nodeIdShape }),
  v.strictObject({
    kind: v.picklist(["add", "replace", "update"]),
    id: nodeIdShape,
    raft: v.string(),
    http: v.string(),
  }),
]);

const requestShape = v.union([
  v.strictObject({ kind: v.literal("transfer"), to: nodeIdShape }),
  v.strictObject({ kind: v.literal("enable"), feature: v.picklist(knownFeatures) }),
  v.strictObject({ kind: v.literal("change"), change: changeShape, revision: v.number() }),
]);

/** Returns null if the bytes are not a valid request. */
export const decodeClusterRequest = (bytes: Uint8Array): ClusterRequest | null =>
  shaped(requestShape, decodeJson(bytes));

/** Null means that the node does not lead. Returns undefined if the bytes are not a valid answer. */
export function decodeClusterAnswer(bytes: Uint8Array): ClusterAnswer | null | undefined {
  const value = decodeJson(bytes);
  if (value === null) return null;
  if (typeof value !== "object") return undefined;
  const fields = value as Record<string, unknown>;
  if (fields["ok"] === true) {
    try {
      const configuration = decodeConfiguration(encodeJson(fields["configuration"]));
      return { ok: true, configuration };
    } catch {
      return undefined;
    }
  }
  const { code, detail, outcome, revision, retryAfterSeconds } = fields;
  if (!isFailureCode(code) || typeof detail !== "string") return undefined;
  return {
    ok: false,
    code,
    detail,
    outcome: outcome === "not_applied" ? outcome : "unknown",
    ...(typeof revision === "number" ? { revision } : {}),
    ...(typeof retryAfterSeconds === "number" ? { retryAfterSeconds } : {}),
  };
}
