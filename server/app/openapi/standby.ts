/** The paths of standbys (`server/features/standby/`). */

import { rateBytesMin } from "../../store/standby.ts";
import { answer, inPath, query, refusals, type Parameter, type Paths } from "./parts.ts";
import { indexSchema, textSchema } from "./schemas.ts";

const count = { type: "integer", minimum: 0 };
const texts = { type: "array", items: textSchema };

const object = (properties: Readonly<Record<string, object>>) => ({
  type: "object",
  required: Object.keys(properties),
  properties,
});

/** `members` is missing for tokens that may neither see the members nor read all keys. */
const withMembers = ({ properties, ...schema }: ReturnType<typeof object>) => ({
  ...schema,
  properties: { ...properties, members: { type: "array" } },
});

const standby = object({
  state: { enum: ["connecting", "copying", "following", "suspended", "off"] },
  clusterId: textSchema,
  source: textSchema,
  problem: { type: ["string", "null"] },
  sourceRevision: indexSchema,
  revision: indexSchema,
  lagEntries: count,
  lagKnown: { type: "boolean" },
  lagMs: { type: ["number", "null"] },
  receivedBytes: count,
  copies: count,
  rateBytes: { type: ["integer", "null"] },
});

const streamParameters: readonly Parameter[] = [
  query("name", textSchema, "A name of the standby, for `/v1/followers`."),
  query("rate", { type: "integer", minimum: rateBytesMin }, "Maximum bytes in a second."),
];

const stream = (description: string) => ({
  description,
  content: { "application/vnd.kv.log": { schema: {} } },
});

const followers = answer(
  "The standbys of this node.",
  object({
    followers: {
      type: "array",
      items: object({
        name: textSchema,
        address: { type: ["string", "null"] },
        state: { enum: ["following", "copying", "suspended"] },
        lagEntries: count,
        lagMs: { type: ["number", "null"] },
      }),
    },
  }),
);

const notStandby = [409, "This node is not a standby, or the change is not possible now."] as const;

export const standbyPaths: Paths = {
  "/v1/log": {
    get: {
      operationId: "log",
      summary: "For standbys: describes the cluster or, with `after`, streams its entries",
      parameters: [
        query("newest", {}, "The revision includes all writes that were acknowledged before."),
        query("after", count, "Stream the entries after this one."),
        query("term", count, "The term of that entry."),
        ...streamParameters,
      ],
      responses: {
        200: {
          description: "The cluster, or a stream that does not end.",
          content: {
            "application/json": {
              schema: withMembers(
                object({
                  clusterId: { type: ["string", "null"] },
                  asksForTokens: { type: "boolean" },
                  https: { type: "boolean" },
                  isLeader: { type: "boolean" },
                  revision: indexSchema,
                  directories: texts,
                  origin: { type: ["object", "null"] },
                }),
              ),
            },
            ...stream("").content,
          },
        },
        ...refusals(
          [409, "The standby has entries that this cluster lacks."],
          [410, "The log does not go back so far. Get a copy."],
        ),
      },
    },
  },
  "/v1/log/copy": {
    get: {
      operationId: "logCopy",
      summary: "For standbys: streams the whole state",
      parameters: [
        query("id", count, "Continue the transfer of this copy."),
        query("offset", count, "The bytes of it that have arrived."),
        ...streamParameters,
      ],
      responses: { 200: stream("The copy."), ...refusals() },
    },
  },
  "/v1/followers": {
    get: {
      operationId: "followers",
      summary: "The standbys that are connected to this node",
      responses: { 200: followers, ...refusals() },
    },
  },
  "/v1/followers/{standby}/{action}": {
    post: {
      operationId: "changeFollower",
      summary: "Suspends or resumes a standby at this node, until the node restarts",
      parameters: [
        inPath("standby", textSchema, "The name of the standby."),
        inPath("action", { enum: ["suspend", "resume"] }, "The change."),
      ],
      responses: { 200: followers, ...refusals() },
    },
  },
  "/v1/standby": {
    get: {
      operationId: "standby",
      summary: "On a standby: how far it is",
      responses: { 200: answer("The state of the standby.", standby), ...refusals(notStandby) },
    },
  },
  "/v1/standby/rate": {
    put: {
      operationId: "limitStandby",
      summary: "On a standby: sets the maximum bytes in a second",
      requestBody: {
        required: true,
        content: {
          "application/json": { schema: object({ bytes: { type: ["integer", "null"] } }) },
        },
      },
      responses: { 200: answer("The state of the standby.", standby), ...refusals(notStandby) },
    },
  },
  "/v1/standby/promote": {
    post: {
      operationId: "promoteStandby",
      summary: "On a standby: makes it a cluster of its own",
      parameters: [query("force", {}, "Promote even if the source still answers.")],
      responses: {
        200: answer("The new cluster.", object({ clusterId: textSchema, revision: indexSchema })),
        ...refusals(notStandby),
      },
    },
  },
  "/v1/standby/{action}": {
    post: {
      operationId: "changeStandby",
      summary: "On a standby: suspends or resumes the following, or ends it for good",
      parameters: [inPath("action", { enum: ["suspend", "resume", "off"] }, "The change.")],
      responses: { 200: answer("The state of the standby.", standby), ...refusals(notStandby) },
    },
  },
};
