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
import { reply } from "../../store/format/reply-forms.ts";
import { memberProperties } from "./fields.ts";
import { renderStatus } from "./status-text.ts";

const role = v.picklist(["leader", "follower", "candidate", "learner"]);
const nullableText = v.nullable(v.string());
const featureNames = (text: string) => optionalField(v.array(v.string()), text);

/** The node that answers, and how far it knows the cluster to be. */
const view = { nodeId: nodeIdField, leaderId: v.nullable(nodeIdField), commitIndex: natural };

/** What a node tells about itself. */
const figures = {
  appliedIndex: natural,
  version: v.string(),
  uptimeSeconds: v.number(),
  disk: v.object({ freeBytes: v.number(), state: v.picklist(["ok", "low"]) }),
};

const memberStatus = v.object({
  ...memberProperties,
  match: v.optional(natural),
  reachable: v.optional(v.boolean()),
  features: featureNames(
    "Features that the member's version knows, if the asked node is connected to it.",
  ),
  holdsBack: featureNames(
    "Features that other members know, and that wait for this member's upgrade.",
  ),
});

const statusJson = v.looseObject({
  ...view,
  clusterId: nullableText,
  role,
  term: natural,
  firstLogIndex: natural,
  lastLogIndex: natural,
  snapshotIndex: natural,
  stateHash: documented(
    v.string(),
    "A hash over all data. Zeros for a token that may not read all keys.",
  ),
  mending: v.nullable(v.object({ log: nullableText, state: nullableText })),
  differing: v.array(nodeIdField),
  access: v.picklist(["open", "tokens"]),
  members: v.array(memberStatus),
  features: featureNames("Features in force for the whole cluster."),
  ...figures,
  limits: v.record(v.string(), v.number()),
  checksCluster: optionalField(v.boolean(), "Whether the node checks `X-KV-Cluster`."),
  https: optionalField(v.boolean(), "Whether the members' HTTP addresses are for HTTPS."),
});

const showStatus = operation({
  id: "status",
  summary: "Shows the state of this node and of the cluster, as far as the node knows it",
  route: "GET /v1/status",
  isLenient: true,
  answer: plainKind("The status, with the limits in force.", component("Status", statusJson)),
  async run({ store }, _, { node }) {
    const found = await store.status();
    if (!found.ok) return found;
    return plainJson({
      ...found.status,
      access: node.gate.isOpen ? "open" : "tokens",
      // Clients send `X-KV-Cluster` only to nodes that check it.
      checksCluster: node.clusterId !== undefined,
      https: node.usesHttps?.() ?? false,
    });
  },
});

/** The status of an older node lacks some fields of the schema. */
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
    ...figures,
    behind: documented(natural, "Committed changes that the node lacks."),
    ageMs: documented(natural, "The age of the figures of this node."),
    repairing: documented(v.boolean(), "Whether the node repairs damaged data."),
    residentBytes: natural,
    requests: v.object({ read: natural, write: natural, failed: natural }),
    latency: v.object({
      le: documented(v.array(v.number()), "Upper bounds in seconds."),
      counts: documented(v.array(natural), "Requests in each bucket; the last has no bound."),
    }),
  }),
).entries;

const nodeJson = v.looseObject({
  ...{ id: nodeIdField, http: v.string(), reachable: v.boolean(), role },
  ...reportedFigures,
});

const showNodes = operation({
  id: "nodes",
  summary: "Shows role, load, disk and memory of the nodes",
  description: "Counts are totals since the start of each node.",
  route: "GET /v1/nodes",
  isLenient: true,
  answer: plainKind("The nodes.", namedObject("Nodes", { ...view, nodes: v.array(nodeJson) })),
  async run({ operations }) {
    const found = await operations.nodes();
    return found.ok ? plainJson(found.answer) : found;
  },
});

export const statusDeclarations: readonly Declaration[] = [
  {
    family: "status",
    usage: "status",
    help: "Show the state of this node and of the cluster",
    example: "status",
    inShell: {
      usage: "status",
      help: "Show the state of a node and of the cluster",
      example: "kv status --endpoints 127.0.0.1:8002",
    },
    subject: "cluster",
    checkWith: "status",
  },
  ...[showStatus, statusCommand, showNodes],
];
