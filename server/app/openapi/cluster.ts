/** Describes the operation of the cluster (`server/features/cluster/operations.ts`), its status and its backups. */

import {
  answer,
  anyBytes,
  bodyOf,
  etagHeader,
  header,
  inPath,
  mediaType,
  refusals,
  type Paths,
} from "./parts.ts";
import { positive, ref } from "./schemas.ts";

const memberId = inPath("id", { type: "integer", minimum: 1 }, "The id of a member.");
const basedOn = {
  ...header("If-Match", "The ETag of the members that the change is based on, or `*`."),
  required: true,
};
const members = answer("The current members.", ref("Members"), { ETag: etagHeader });
const changing = refusals(
  [400, "A field is wrong, or there is an `Idempotency-Key`, which is not needed with `If-Match`."],
  [409, "The change is impossible for the current members."],
  [412, "The members have changed since."],
  mediaType,
  [428, "`If-Match` is missing."],
);

const keyless = [
  400,
  "A field is wrong, or there is an `Idempotency-Key`, which has no effect here.",
] as const;

export const clusterPaths: Paths = {
  "/v1/status": {
    get: {
      operationId: "status",
      summary: "Shows the state of this node and of the cluster, as far as the node knows it",
      responses: {
        200: answer("The status, with the limits in force.", ref("Status")),
        ...refusals(),
      },
    },
  },
  "/v1/members": {
    get: {
      operationId: "members",
      summary: "Lists the members",
      parameters: [header("If-None-Match", "304 if one of these ETags is the current one.")],
      responses: {
        200: members,
        304: { description: "The members have not changed.", headers: { ETag: etagHeader } },
        ...refusals(),
      },
    },
    post: {
      operationId: "addMember",
      summary: "Adds a learner",
      parameters: [basedOn],
      requestBody: bodyOf("NewMember"),
      responses: { 201: members, ...changing },
    },
  },
  "/v1/members/{id}": {
    put: {
      operationId: "replaceMember",
      summary: "Replaces a member: a removal, an addition and a promotion",
      parameters: [memberId, basedOn],
      requestBody: bodyOf("Place"),
      responses: { 200: members, ...changing },
    },
    patch: {
      operationId: "updateMember",
      summary: "Changes the addresses of a member that has moved with its data directory",
      parameters: [memberId, basedOn],
      requestBody: bodyOf("Place"),
      responses: { 200: members, ...changing },
    },
    delete: {
      operationId: "removeMember",
      summary: "Removes a member permanently",
      parameters: [memberId, basedOn],
      responses: { 200: members, ...changing },
    },
  },
  "/v1/members/{id}/promote": {
    post: {
      operationId: "promoteMember",
      summary: "Gives a learner a vote",
      parameters: [memberId, basedOn],
      responses: { 200: members, ...changing },
    },
  },
  "/v1/transfer": {
    post: {
      operationId: "transfer",
      summary: "Transfers leadership, and answers when the node is the leader",
      requestBody: bodyOf("Transfer"),
      responses: {
        200: answer("The node is the leader.", ref("Transferred")),
        ...refusals(keyless, mediaType),
      },
    },
  },
  "/v1/compact": {
    post: {
      operationId: "compact",
      summary: "Deletes the log and the change history of this node, as far as they are not needed",
      requestBody: bodyOf("Compact"),
      responses: {
        200: answer("The revisions and entries that the node has kept.", ref("Compacted")),
        ...refusals(keyless, mediaType),
      },
    },
  },
  "/v1/trace/{revision}": {
    get: {
      operationId: "trace",
      summary: "The way of a write through the cluster: which node did what, and when",
      parameters: [inPath("revision", positive, "The revision of the write.")],
      responses: {
        200: answer("The steps of all nodes on one time line.", ref("Trace")),
        ...refusals([410, "The nodes do not remember the write any more."]),
      },
    },
  },
  "/v1/backup": {
    get: {
      operationId: "backup",
      summary: "Makes a backup: all rows of one revision, as an SQLite file",
      responses: {
        200: { description: "The backup.", content: { "application/vnd.sqlite3": anyBytes } },
        ...refusals(),
      },
    },
  },
};
