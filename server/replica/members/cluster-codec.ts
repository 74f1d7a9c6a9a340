/** Encodes requests to change the cluster, and their answers, as JSON. Received ones are checked. */

import { isFailureCode, type Failure } from "../../store/failure.ts";
import { isNodeId, nodeId } from "../../raft/entry.ts";
import type { MemberChange } from "../../store/cluster.ts";
import type { ClusterAnswer, ClusterRequest } from "./membership.ts";
import { decodeConfiguration } from "../../raft/configuration.ts";
import { decodeJson, encodeJson, fieldsOf } from "../../peer-json.ts";

/** Returns null if the bytes are not a valid request. */
export function decodeClusterRequest(bytes: Uint8Array): ClusterRequest | null {
  const value = decodeJson(bytes);
  const transfer = fieldsOf(value, 2);
  if (transfer?.["kind"] === "transfer" && isNodeId(transfer["to"])) {
    return { kind: "transfer", to: nodeId(transfer["to"]) };
  }
  const fields = fieldsOf(value, 3);
  const revision = fields?.["revision"];
  const change = readChange(fields?.["change"]);
  if (fields?.["kind"] !== "change" || change === null) return null;
  return typeof revision === "number" ? { kind: "change", change, revision } : null;
}

function readChange(value: unknown): MemberChange | null {
  const short = fieldsOf(value, 2);
  const fields = short ?? fieldsOf(value, 4);
  const kind = fields?.["kind"];
  const id = fields?.["id"];
  if (!isNodeId(id)) return null;
  if (short !== null) {
    return kind === "promote" || kind === "remove" ? { kind, id: nodeId(id) } : null;
  }
  const [raft, http] = [fields?.["raft"], fields?.["http"]];
  if (typeof raft !== "string" || typeof http !== "string") return null;
  const isKnown = kind === "add" || kind === "replace" || kind === "update";
  return isKnown ? { kind, id: nodeId(id), raft, http } : null;
}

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
  const failure: Failure = {
    ok: false,
    code,
    detail,
    outcome: outcome === "not_applied" ? outcome : "unknown",
    ...(typeof revision === "number" ? { revision } : {}),
    ...(typeof retryAfterSeconds === "number" ? { retryAfterSeconds } : {}),
  };
  return failure;
}
