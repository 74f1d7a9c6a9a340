/** The findings and notes about self-repair. An obstacle is a warning. Everything else is a *note*, which no alert reads. */

import { learners, voters } from "../../../raft/configuration.ts";
import type { RepairDecision } from "../../../state/catalog/catalog.ts";
import { decisionsIn, liveShards, nodesInMaintenance } from "../placement/catalog-views.ts";
import { keyspacesOn } from "../placement/decisions.ts";
import type { ClusterSurvey } from "../health/default-survey.ts";
import type { RepairFindings } from "../health/health.ts";
import { nodesAre } from "../placement/phrases.ts";
import { mayHold } from "../placement/placement.ts";
import { missedNodes, type RepairWait } from "./repair-plan.ts";
import { nodeIn } from "../placement/topology.ts";

/** A decision is a note for this long, and for as long as its node is a member that is down. */
const recentMs = 3_600_000;

export const waitLine = ({ node, text }: RepairWait): string => `node ${node}: ${text}`;

export const decisionLine = ({ atMs, text }: Pick<RepairDecision, "atMs" | "text">): string =>
  `${new Date(atMs).toISOString().replace(/\.\d+/, "")} ${text}`;

export function repairFindings(
  survey: ClusterSurvey,
  { waits, wallMs }: { readonly waits: readonly RepairWait[]; readonly wallMs: number },
): RepairFindings {
  const { catalog, topology } = survey.shards;
  const decisions = decisionsIn(catalog, topology).filter(
    ({ atMs, node }) => wallMs - atMs < recentMs || nodeIn(topology, node)?.isUp === false,
  );
  return {
    waits: waits
      .filter(({ isIntended }) => !isIntended)
      .map(({ node, text }) => {
        return { cause: "repair_waits", isProblem: false, nodes: [node], text, place: null };
      }),
    notes: [
      ...decisions.map(decisionLine),
      ...waits.filter(({ isIntended }) => isIntended).map(waitLine),
      ...adviceFor(survey),
    ],
  };
}

function adviceFor(survey: ClusterSurvey): string[] {
  const { catalog, topology } = survey.shards;
  const { repairAfterMs } = catalog.head;
  const [marked, missed] = [nodesInMaintenance(catalog), missedNodes(survey)];
  const idle = topology.nodes
    .filter(({ id, isUp }) => !isUp && !missed.includes(id) && !marked.includes(id))
    .map(({ id }) => id)
    .filter((id) => keyspacesOn(catalog, topology, id).length === 0);
  return [
    marked.length > 0 &&
      `${nodesAre(marked, "under maintenance")}; end it with kv member maintenance ID --undo`,
    typeof repairAfterMs === "number" &&
      idle.length > 0 &&
      `${nodesAre(idle, "down and not needed")}; if a machine is lost, run kv member remove ID`,
    repairAfterMs === undefined &&
      hasSpareNode(survey) &&
      "the cluster has a spare node, but replaces no lost copies by itself; run kv repair --after 10m, or kv repair --off to keep it so",
  ].filter((text) => text !== false);
}

/** Whether a node could take over a vote or a replica. Only a group of at least three survives the loss that needs it. */
function hasSpareNode({ shards: { catalog, topology }, configuration }: ClusterSurvey): boolean {
  const open = topology.nodes.filter(({ isUp, isDrained }) => isUp && !isDrained);
  const hasLearner = open.some(({ id }) => learners(configuration).includes(id));
  if (hasLearner && voters(configuration).length >= 3) return true;
  return liveShards(catalog, topology).some(({ keyspace: id, wanted }) => {
    const keyspace = catalog.keyspaces.find((each) => each.id === id);
    if (keyspace === undefined || wanted.length < 3) return false;
    return open.some((node) => !wanted.includes(node.id) && mayHold(node, keyspace));
  });
}
