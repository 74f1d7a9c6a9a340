/** Describes leases, locks and elections (`server/features/leases/lease.ts`, `queue.ts`). */

import {
  answer,
  bodyOf,
  inPath,
  mediaType,
  mismatch,
  once,
  query,
  refusals,
  revisionHeader,
  type Described,
  type PathItem,
  type Paths,
} from "./parts.ts";
import { flag, positive, ref, textSchema } from "./schemas.ts";
import { defaultLimits } from "../../limits.ts";
import { queueNameBytesMax } from "../../state/commands/transaction.ts";

const leaseId = inPath("id", { type: "integer", minimum: 1 }, "The id of a lease.");
const leaseGone = [404, "There is no such lease, or it has expired or was revoked."] as const;
const written = { "X-KV-Revision": revisionHeader };
const read = { ...written, "X-KV-Level": { schema: { const: "linearizable" } } };

const name = inPath(
  "name",
  { type: "string", minLength: 1, maxLength: queueNameBytesMax },
  "The rest of the path, including slashes, percent-decoded once.",
);
const token = {
  ...query("token", positive, "The `token` that the POST has returned."),
  required: true,
};
const notHolder = [409, "The token is not that of the holder."] as const;
const notFirst = [409, "After the time in `wait`, other clients are still in front."] as const;

function entering(operationId: string, summary: string, body: string): Described {
  return {
    operationId,
    summary,
    description:
      "Clients are served in the order of their requests. Without `lease`, the node grants a lease for `ttl` and " +
      "keeps it alive while the request waits. If the client disconnects while it waits, it loses its place.",
    parameters: [name, once],
    requestBody: bodyOf(body),
    responses: {
      200: answer("You are the holder until you leave or the lease ends.", ref("Held"), written),
      202: answer(
        "With `keepPlace`: other clients are still in front. The place is kept until its lease ends. To " +
          "continue to wait, send the request again with this `lease`.",
        ref("Held"),
        written,
      ),
      ...refusals(leaseGone, notFirst, mediaType, mismatch),
    },
  };
}

function leaving(operationId: string, summary: string): Described {
  return {
    operationId,
    summary,
    parameters: [name, token, once],
    responses: {
      200: answer(
        "Released. The next client in the queue is the holder.",
        ref("Released"),
        written,
      ),
      ...refusals(notHolder, mismatch),
    },
  };
}

const page = [
  query(
    "limit",
    {
      type: "integer",
      minimum: 1,
      maximum: defaultLimits.listRowsMax,
      default: defaultLimits.listRowsDefault,
    },
    "Maximum length of the list.",
  ),
  query("cursor", textSchema, "The `cursor` of the page before: continues after it."),
];

const queueList = (operationId: string, summary: string, list: string): PathItem => ({
  get: {
    operationId,
    summary,
    parameters: [query("prefix", textSchema, "Only names that begin with this text."), ...page],
    responses: { 200: answer("In the order of their names.", ref(list), read), ...refusals() },
  },
});

export const leasePaths: Paths = {
  "/v1/locks": queueList("locks", "Lists the locks that are held", "Locks"),
  "/v1/elections": queueList("elections", "Lists the elections that have a leader", "Elections"),
  "/v1/leases": {
    get: {
      operationId: "leases",
      summary: "Lists the leases",
      parameters: page,
      responses: {
        200: answer("In the order of their ids as text.", ref("Leases"), read),
        ...refusals(),
      },
    },
    post: {
      operationId: "grantLease",
      summary: "Grants a lease, a TTL that many keys share; put keys with `?lease=`",
      parameters: [once],
      requestBody: bodyOf("NewLease"),
      responses: {
        201: answer("Granted.", ref("Lease"), written),
        ...refusals(mediaType, mismatch),
      },
    },
  },
  "/v1/leases/{id}": {
    get: {
      operationId: "lease",
      summary: "Shows a lease and its remaining time",
      parameters: [leaseId],
      responses: { 200: answer("The lease.", ref("LeaseLeft"), read), ...refusals(leaseGone) },
    },
    delete: {
      operationId: "revokeLease",
      summary: "Revokes a lease and deletes its keys",
      parameters: [leaseId, once],
      responses: {
        200: answer("The lease is revoked.", ref("Deleted"), written),
        ...refusals(leaseGone, mismatch),
      },
    },
  },
  "/v1/leases/{id}/keepalive": {
    post: {
      operationId: "keepLease",
      summary: "Renews a lease for its whole TTL",
      parameters: [leaseId, once],
      responses: {
        200: answer("The lease is renewed.", ref("Lease"), written),
        ...refusals(leaseGone, mismatch),
      },
    },
  },
  "/v1/locks/{name}": {
    get: {
      operationId: "lock",
      summary: "Shows the holder of a lock, and how many clients wait",
      parameters: [name],
      responses: { 200: answer("The state of the lock.", ref("Lock"), read), ...refusals() },
    },
    post: entering("acquireLock", "Acquires a lock, or waits for it", "Acquire"),
    delete: leaving("releaseLock", "Releases a lock"),
  },
  "/v1/elections/{name}": {
    get: {
      operationId: "leader",
      summary: "Shows the leader",
      description:
        "With `watch`, streams the current leader and each new one, as server-sent events or, with " +
        "`Accept: application/x-ndjson`, as JSON, one in a line.",
      parameters: [name, query("watch", flag, "Streams each new leader.")],
      responses: {
        200: {
          description: "The leader, or with `watch` the stream of leaders.",
          headers: read,
          content: {
            "application/json": { schema: ref("Leader") },
            "text/event-stream": { schema: textSchema },
            "application/x-ndjson": { schema: ref("Leader") },
          },
        },
        ...refusals(),
      },
    },
    post: entering("campaign", "Campaigns, and answers when the client is the leader", "Campaign"),
    put: {
      operationId: "proclaim",
      summary: "Changes the value that the leader has proclaimed",
      parameters: [name, token, once],
      requestBody: bodyOf("NewValue"),
      responses: {
        200: answer("The value is changed.", ref("Proclaimed"), written),
        ...refusals(notHolder, mediaType, mismatch),
      },
    },
    delete: leaving("resign", "Resigns as the leader"),
  },
};
