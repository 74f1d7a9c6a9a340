/** The JSON of requests and answers, as JSON Schema 2020-12. */

import { traceStepKinds } from "../../store/trace.ts";

export const ref = (name: string) => ({ $ref: `#/components/schemas/${name}` });
export const textSchema = { type: "string" } as const;
export const flag = { type: "boolean" } as const;
export const indexSchema = {
  type: "integer",
  minimum: 0,
  maximum: Number.MAX_SAFE_INTEGER,
} as const;
/** The id of a lease or a token. Both are revisions of a write. */
export const positive = { ...indexSchema, minimum: 1 } as const;

export const duration = {
  type: "string",
  pattern: "^[0-9]+(\\.[0-9]+)?(ms|s|m|h|d)?$",
  examples: ["500ms", "30s"],
};

interface ObjectOptions {
  /** Names of properties that may be missing. */
  readonly optional?: readonly string[];
  /** Whether unknown properties are allowed. */
  readonly open?: boolean;
}

export function object(properties: Readonly<Record<string, object>>, options: ObjectOptions = {}) {
  const { optional = [], open = false } = options;
  const required = Object.keys(properties).filter((name) => !optional.includes(name));
  return { type: "object", required, properties, additionalProperties: open } as const;
}

const list = (items: object, more: object = {}) => ({ type: "array", items, ...more });

const ttl = { oneOf: [duration, { type: "number" }] };

const member = {
  id: { type: "integer", minimum: 1 },
  role: { enum: ["voter", "learner"] },
  raft: textSchema,
  http: textSchema,
};

const nullableText = { type: ["string", "null"] };

const prefixes = { type: "array", items: textSchema, description: "The beginnings of keys." };
const tokenFields = {
  id: textSchema,
  name: textSchema,
  rights: ref("Rights"),
  madeMs: indexSchema,
  expiresMs: indexSchema,
  usedMs: { ...indexSchema, description: "When this node last accepted the token." },
};
const waitingFor = {
  type: "array",
  items: indexSchema,
  description: "Nodes that have not confirmed the change.",
};

const role = { enum: ["leader", "follower", "candidate", "learner"] } as const;

/** What a node tells about itself. */
const figures = {
  appliedIndex: indexSchema,
  version: textSchema,
  uptimeSeconds: { type: "number" },
  disk: object({ freeBytes: { type: "number" }, state: { enum: ["ok", "low"] } }),
};
/** Figures of `/v1/nodes` that are missing if a node has not told them. */
const ownFigures = ["behind", "ageMs", "repairing", "residentBytes", "requests", "latency"];

export const schemas = {
  Members: object({ members: list(ref("Member")), revision: indexSchema }),
  Member: object(
    { ...member, incarnation: nullableText },
    { open: true, optional: ["incarnation"] },
  ),
  Place: object({ raft: textSchema, http: textSchema }),
  NewMember: object({ id: member.id, raft: textSchema, http: textSchema }),
  Transfer: object({ to: member.id }),
  Transferred: object({ leader: member.id }),
  Compact: object({ revision: positive }, { optional: ["revision"] }),
  Compacted: object({
    nodeId: member.id,
    revision: indexSchema,
    oldestRevision: indexSchema,
    firstLogIndex: indexSchema,
    snapshotIndex: indexSchema,
  }),
  Trace: object({
    revision: indexSchema,
    term: indexSchema,
    leader: member.id,
    operation: nullableText,
    keys: list(textSchema),
    tookMs: { type: ["number", "null"] },
    steps: list(
      object(
        {
          atMs: { type: "number" },
          node: member.id,
          step: { enum: traceStepKinds },
          to: member.id,
          errorMs: { type: "number" },
        },
        { optional: ["to", "errorMs"] },
      ),
    ),
    missing: list(member.id),
  }),
  Nodes: object({
    nodeId: member.id,
    leaderId: { type: ["integer", "null"] },
    commitIndex: indexSchema,
    nodes: list(
      object(
        {
          ...{ id: member.id, http: textSchema, reachable: flag, role, ...figures },
          behind: { ...indexSchema, description: "Committed changes that the node lacks." },
          ageMs: { ...indexSchema, description: "The age of the figures of this node." },
          repairing: { ...flag, description: "Whether the node repairs damaged data." },
          residentBytes: indexSchema,
          requests: object({ read: indexSchema, write: indexSchema, failed: indexSchema }),
          latency: object({
            le: list({ type: "number" }, { description: "Upper bounds in seconds." }),
            counts: list(indexSchema, {
              description: "Requests in each bucket; the last has no bound.",
            }),
          }),
        },
        { open: true, optional: [...Object.keys(figures), ...ownFigures] },
      ),
    ),
  }),
  Status: object(
    {
      nodeId: member.id,
      clusterId: nullableText,
      role,
      term: indexSchema,
      leaderId: { type: ["integer", "null"] },
      commitIndex: indexSchema,
      firstLogIndex: indexSchema,
      lastLogIndex: indexSchema,
      snapshotIndex: indexSchema,
      stateHash: {
        type: "string",
        description: "A hash over all data. Zeros for a token that may not read all keys.",
      },
      mending: { oneOf: [{ type: "null" }, object({ log: nullableText, state: nullableText })] },
      differing: list(member.id),
      access: { enum: ["open", "tokens"] },
      members: list(
        object(
          {
            ...{ ...member, match: indexSchema, reachable: flag },
            features: list(textSchema, {
              description:
                "Features that the member's version knows, if the asked node is connected to it.",
            }),
            holdsBack: list(textSchema, {
              description:
                "Features that other members know, and that wait for this member's upgrade.",
            }),
          },
          { optional: ["match", "reachable", "features", "holdsBack"] },
        ),
      ),
      features: list(textSchema, { description: "Features in force for the whole cluster." }),
      ...figures,
      limits: { type: "object", additionalProperties: { type: "number" } },
      checksCluster: { type: "boolean", description: "Whether the node checks `X-KV-Cluster`." },
      https: {
        type: "boolean",
        description: "Whether the members' HTTP addresses are for HTTPS.",
      },
    },
    { open: true, optional: ["checksCluster", "features", "https"] },
  ),
  Rights: object(
    { watch: prefixes, read: prefixes, write: prefixes, monitor: flag, admin: flag },
    { optional: ["watch", "read", "write", "monitor", "admin"] },
  ),
  NewToken: object(
    { name: textSchema, rights: ref("Rights"), ttl, id: textSchema, sha256: textSchema },
    { optional: ["ttl", "id", "sha256"] },
  ),
  Token: object(tokenFields, { optional: ["usedMs"] }),
  CreatedToken: object(
    { ...tokenFields, token: textSchema, waitingFor },
    { optional: ["usedMs", "token"] },
  ),
  Tokens: object({ tokens: { type: "array", items: ref("Token") } }),
  OwnToken: object({ token: { oneOf: [ref("Token"), { type: "null" }] } }),
  RevokedToken: object({ revoked: ref("Token"), waitingFor }),
};
