/** The JSON report of a node's state and load, for `/v1/nodes`. */

import * as v from "valibot";
import type { DataRequests } from "../../base/histogram.ts";
import type { NodeId } from "../../raft/entry.ts";
import { diskFiguresJson } from "../../store/disk-levels.ts";
import type { MemberStatus, Status } from "../../store/store.ts";
import type { Sickness } from "../condition/sickness.ts";
import type { ReceivedReport } from "./node-reports.ts";
import { decodeJson } from "../../base/json.ts";
import { shaped, encodeJson } from "../../protocol/peer-json.ts";

const count = v.pipe(v.number(), v.finite(), v.minValue(0));
const counts = v.pipe(v.array(count), v.maxLength(64), v.readonly());

const reportShape = v.object({
  role: v.picklist(["leader", "follower", "candidate", "learner"]),
  version: v.string(),
  /** Whether the node repairs damaged data. */
  repairing: v.boolean(),
  appliedIndex: count,
  uptimeSeconds: count,
  residentBytes: count,
  disk: v.object({ freeBytes: count, state: v.picklist(["ok", "low"]) }),
  room: v.optional(diskFiguresJson),
  requests: v.object({ read: count, write: count, failed: count }),
  latency: v.object({ le: counts, counts }),
});

export type NodeReport = v.InferOutput<typeof reportShape>;

export function ownReport(status: Status, data: DataRequests): NodeReport {
  const { role, appliedIndex, disk, version, uptimeSeconds, mending } = status;
  const repairing = mending !== null;
  const residentBytes = process.memoryUsage.rss();
  return { role, appliedIndex, disk, version, uptimeSeconds, repairing, residentBytes, ...data };
}

/** Only other members see `tokens`, the digest of the node's tokens, and `shards` (`shards/replica-report.ts`). */
export const encodeReport = (report: NodeReport, tokens?: string, shards?: object): Uint8Array =>
  encodeJson({ ...report, tokens, shards });

const tokensShape = v.object({ appliedIndex: count, tokens: v.string() });

/** Whether a report is of a later state than `own`, with other tokens. */
export function hasNewerTokens(bytes: Uint8Array, own: v.InferOutput<typeof tokensShape>): boolean {
  const told = shaped(tokensShape, decodeJson(bytes));
  return told !== null && told.appliedIndex > own.appliedIndex && told.tokens !== own.tokens;
}

/** Reads the report of another member. Unknown fields are dropped. Null if a known one is missing or wrong. */
export const reportIn = (bytes: Uint8Array): NodeReport | null =>
  shaped(reportShape, decodeJson(bytes));

/** A report that this node has. */
export interface KnownReport extends Pick<ReceivedReport, "ageMs" | "commitIndex"> {
  readonly report: NodeReport;
  /** Whether a replica of the node is left behind, because its disk has no room. */
  readonly isLeftBehind?: boolean;
}

/** The answer to `/v1/nodes`. */
export function nodesAnswer(
  { nodeId, leaderId, commitIndex, members }: Status,
  reports: ReadonlyMap<NodeId, KnownReport>,
  sick: ReadonlyMap<NodeId, Sickness> = new Map(),
): object {
  const nodes = members.map((member) => {
    const { id, http, match } = member;
    const known = reports.get(id);
    // A new leader has 0 for each member that has not responded yet.
    const applied = known?.report.appliedIndex ?? (match === 0 ? undefined : match);
    return {
      id,
      http,
      reachable: member.reachable ?? true,
      ...known?.report,
      role: roleOf(member, leaderId, known?.report.role),
      // Both numbers are of one moment, because under load a report is soon old.
      ...(applied === undefined
        ? {}
        : { behind: Math.max(0, (known?.commitIndex ?? commitIndex) - applied) }),
      ...(known === undefined ? {} : { ageMs: Math.round(known.ageMs) }),
      ...(known?.isLeftBehind === true && { leftBehind: true }),
      ...(sick.has(id) && { sickness: sick.get(id) }),
    };
  });
  return { nodeId, leaderId, commitIndex, nodes };
}

/** `told` may be from before an election, so it does not decide which node leads. */
function roleOf(
  { id, role }: MemberStatus,
  leaderId: NodeId | null,
  told: Status["role"] | undefined,
): Status["role"] {
  if (id === leaderId) return "leader";
  if (told !== undefined && told !== "leader") return told;
  return role === "learner" ? "learner" : "follower";
}
