/** `/v1/status`, `/v1/nodes` and `status`: what a node knows of itself and of the cluster. */

import * as v from "valibot";
import { plainJson, plainKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import {
  component,
  documented,
  namedObject,
  natural,
  nodeIdField,
  optionalField,
} from "../../store/field.ts";
import { diskFiguresJson } from "../../store/disk-levels.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { statusFields } from "../../store/store.ts";
import { renderStatus } from "./status-text.ts";

const { nodeId, leaderId, commitIndex, role, appliedIndex, version, uptimeSeconds, disk } =
  statusFields;

const statusJson = v.looseObject({
  ...statusFields,
  checksCluster: optionalField(v.boolean(), "Whether the node checks `X-KV-Cluster`."),
  https: optionalField(v.boolean(), "Whether the members' HTTP addresses are for HTTPS."),
});

const showStatus = operation({
  id: "status",
  summary: "Shows the state of this node and of the cluster, as far as the node knows it",
  route: "GET /v1/status",
  scope: "shard",
  ignoresParameters: "ofKeys",
  answer: plainKind("The status, with the limits in force.", component("Status", statusJson)),
  async run({ store }, _, { node }) {
    const found = await store.status();
    if (!found.ok) return found;
    return plainJson({
      ...found.status,
      access: node.gate.isOpen ? "open" : "tokens",
      checksCluster: node.clusterId !== undefined,
      https: node.usesHttps?.() ?? false,
    });
  },
});

/** The status of a node of the last release may lack fields of the schema. */
const statusCommand = ownCommand({
  name: "status",
  fields: {},
  isWrite: false,
  async run(store) {
    const found = await store.status();
    return found.ok ? reply(() => renderStatus(found.status), found.status) : found;
  },
});

/** Each is missing if the node has not told it. */
const reportedFigures = v.partial(
  v.object({
    appliedIndex,
    version,
    uptimeSeconds,
    disk,
    room: documented(diskFiguresJson, "The figures that decide whether a restore fits."),
    behind: documented(natural, "Committed changes that the node lacks."),
    ageMs: documented(natural, "The age of the figures of this node."),
    repairing: documented(v.boolean(), "Whether the node repairs damaged data."),
    leftBehind: documented(v.boolean(), "True if a replica is left behind for lack of space."),
    sickness: documented(v.string(), "The cause, if the node is sick, such as `disk_slow`."),
    residentBytes: natural,
    requests: v.object({ read: natural, write: natural, failed: natural }),
    latency: v.object({
      le: documented(v.array(v.number()), "Upper bounds in seconds."),
      counts: documented(v.array(natural), "Requests in each bucket; the last has no bound."),
    }),
  }),
).entries;

const nodeJson = v.looseObject({
  id: nodeIdField,
  http: v.string(),
  reachable: v.boolean(),
  role,
  ...reportedFigures,
});
export const nodesJson = namedObject("Nodes", {
  nodeId,
  leaderId,
  commitIndex,
  nodes: v.array(nodeJson),
});

export const showNodes = operation({
  id: "nodes",
  summary: "Shows role, load, disk and memory of the nodes",
  description: "Counts are totals since the start of each node.",
  route: "GET /v1/nodes",
  ignoresParameters: "ofKeys",
  answer: plainKind("The nodes.", nodesJson),
  async run({ operations }) {
    const found = await operations.nodes();
    return found.ok ? plainJson(found.answer) : found;
  },
});

export const statusDeclarations: readonly Declaration[] = [
  {
    family: "status",
    help: "Show the state of this node and of the cluster",
    example: "status",
    inShell: {
      help: "Show the state of a node and of the cluster",
      example: "kv status --endpoints 127.0.0.1:8002",
    },
    subject: "cluster",
    checkWith: "status",
  },
  showStatus,
  statusCommand,
  showNodes,
];
