/** What a node tells about itself and its load in `/v1/nodes`, as JSON. */

import type { DataRequests } from "../../histogram.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { MemberStatus, Status } from "../../store/store.ts";
import type { ReceivedReport } from "./node-reports.ts";
import { decodeJson, encodeJson, objectOf } from "../../peer-json.ts";

export interface NodeReport extends Pick<
  Status,
  "role" | "appliedIndex" | "disk" | "version" | "uptimeSeconds"
> {
  readonly residentBytes: number;
  /** Whether the node repairs damaged data. */
  readonly repairing: boolean;
  readonly requests: DataRequests["requests"];
  readonly latency: DataRequests["latency"];
}

export function ownReport(status: Status, data: DataRequests): NodeReport {
  const { role, appliedIndex, disk, version, uptimeSeconds, mending } = status;
  const repairing = mending !== null;
  const residentBytes = process.memoryUsage.rss();
  return { role, appliedIndex, disk, version, uptimeSeconds, repairing, residentBytes, ...data };
}

export const encodeReport = (report: NodeReport): Uint8Array => encodeJson(report);

/** Reads the report of another member. Unknown fields are dropped. Null if a known one is missing or wrong. */
export function reportIn(bytes: Uint8Array): NodeReport | null {
  const fields = objectOf(decodeJson(bytes));
  const disk = objectOf(fields?.["disk"]);
  const requests = objectOf(fields?.["requests"]);
  const latency = objectOf(fields?.["latency"]);
  const { role, version, repairing, appliedIndex, uptimeSeconds, residentBytes } = fields ?? {};
  const { read, write, failed } = requests ?? {};
  const { le, counts } = latency ?? {};
  const { freeBytes, state } = disk ?? {};
  const isRead =
    roles.includes(role as NodeReport["role"]) &&
    typeof version === "string" &&
    typeof repairing === "boolean" &&
    (state === "ok" || state === "low") &&
    [appliedIndex, uptimeSeconds, residentBytes, freeBytes, read, write, failed].every(isCount) &&
    isCounts(le) &&
    isCounts(counts);
  if (!isRead) return null;
  const known = { role, version, repairing, appliedIndex, uptimeSeconds, residentBytes };
  return {
    ...known,
    disk: { freeBytes, state },
    requests: { read, write, failed },
    latency: { le, counts },
  } as NodeReport;
}

const roles = ["leader", "follower", "candidate", "learner"] as const;

const isCount = (value: unknown): value is number =>
  typeof value === "number" && Number.isFinite(value) && value >= 0;

const isCounts = (value: unknown): boolean =>
  Array.isArray(value) && value.length <= 64 && value.every(isCount);

/** A report that this node has. */
export interface KnownReport extends Pick<ReceivedReport, "ageMs" | "commitIndex"> {
  readonly report: NodeReport;
}

/** The answer to `/v1/nodes`. */
export function nodesAnswer(
  { nodeId, leaderId, commitIndex, members }: Status,
  reports: ReadonlyMap<NodeId, KnownReport>,
): object {
  const nodes = members.map((member) => {
    const { id, http, match } = member;
    const known = reports.get(id);
    const applied = known?.report.appliedIndex ?? match;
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
