/**
 * `/openapi.json`: describes every route of `server/routes/` to clients, as OpenAPI 3.1.
 *
 *     openapi.ts     the paths, and the document
 *     batches.ts     the paths of batches
 *     cluster.ts     the paths of the cluster: status, members, traces, backups
 *     tokens.ts      the paths of access tokens
 *     objects.ts     the path of replicated objects
 *     deno.ts        databases of Deno KV
 *     nodes.ts       the paths of the nodes' figures, and of the console
 *     schemas.ts     the JSON of requests and answers
 *     parts.ts       types and helpers
 *
 * A test asks each route for what is described here, so a route that changes must change here too.
 */

import { defaultLimits } from "../../limits.ts";
import { atomicOperations } from "../../store/options.ts";
import { duration, flag, indexSchema, positive, ref, textSchema } from "./schemas.ts";
import {
  answer,
  anyBytes,
  bodyOf,
  etagHeader,
  header,
  inPath,
  mediaType,
  mismatch,
  once,
  problemBody,
  query,
  readingHeaders,
  readingParameters,
  refusals,
  revisionHeader,
  type Described,
  type Parameter,
  type PathItem,
  type Paths,
} from "./parts.ts";
import { batchPaths } from "./batches.ts";
import { clusterPaths } from "./cluster.ts";
import { denoPaths } from "./deno.ts";
import { objectPaths } from "./objects.ts";
import { standbyPaths } from "./standby.ts";
import { tokenPaths } from "./tokens.ts";
import { nodePaths } from "./nodes.ts";
import { keyBytesMax, valueBytesMax } from "../../state/commands/row.ts";

const written = { ETag: etagHeader, "X-KV-Revision": revisionHeader };
const readRow = {
  ...readingHeaders,
  ETag: etagHeader,
  "X-KV-Create-Revision": {
    schema: indexSchema,
    description: "The revision that created the key, if it has changed since.",
  },
  "X-TTL": {
    schema: { type: "number" },
    description: "Seconds until the key expires, if it has a TTL.",
  },
  "X-Lease": {
    schema: positive,
    description: "The lease with which the key expires, if it has one.",
  },
};

const ifMatch = header(
  "If-Match",
  "Writes only if the row has one of these ETags, or exists (`*`).",
);
const ifNoneMatch = header(
  "If-None-Match",
  "Writes only if the row has none of these ETags, or does not exist (`*`).",
);
const ttl = query("ttl", duration, "The key expires after this time. `X-TTL` is equivalent.");
const ttlHeader = header("X-TTL", "Equivalent to `ttl`.", duration);
const lease = query("lease", positive, "The key expires with this lease. `X-Lease` is equivalent.");
const leaseHeader = header("X-Lease", "Equivalent to `lease`.", positive);
const contentType = header(
  "Content-Type",
  "Any type. It is stored with the value, and returned with it.",
);
const condition = [412, "The condition does not hold. `ETag` is the current one."] as const;
const tooLarge = [413, "The value is too large."] as const;
const noLease = [404, "There is no such lease."] as const;

const integer64 = ref("Integer");
const keyInPath = inPath(
  "key",
  { type: "string", minLength: 1, maxLength: keyBytesMax },
  "The rest of the path, including slashes, percent-decoded once. Write a last segment `:` as `%3A`.",
);
const selection = [
  query("prefix", textSchema, "Only keys that begin with this text."),
  query("start", textSchema, "Only keys from this one on."),
  query("end", textSchema, "Only keys before this one."),
];

const keyPath: PathItem = {
  get: {
    operationId: "get",
    summary: "Reads the value of a key",
    parameters: [
      ...readingParameters,
      query("wait", duration, "Waits at most this long for a change. 304 if there was none."),
      query("after", indexSchema, "With `wait`: only a change after this revision counts."),
      header("If-Match", "412 if the row has none of these ETags."),
      header("If-None-Match", "304 if the row still has one of these ETags."),
    ],
    responses: {
      200: {
        description: "The value, with the content type that it was stored with.",
        headers: readRow,
        content: { "*/*": anyBytes },
      },
      304: {
        description:
          "The row has not changed, or with `wait` still does not exist. Then there is no ETag.",
        headers: readRow,
      },
      404: {
        description: "The key does not exist. `X-KV-Revision` is the revision of the data.",
        headers: readingHeaders,
        content: problemBody,
      },
      ...refusals(condition),
    },
  },
  put: {
    operationId: "put",
    summary: "Stores a value",
    parameters: [contentType, ttl, ttlHeader, lease, leaseHeader, ifMatch, ifNoneMatch, once],
    requestBody: {
      description: `The value, at most ${valueBytesMax} bytes.`,
      content: { "*/*": anyBytes },
    },
    responses: {
      200: answer("The value is replaced.", ref("Written"), written),
      201: answer("The key is created.", ref("Written"), written),
      ...refusals(condition, noLease, tooLarge, mismatch, [507, "A disk is full."]),
    },
  },
  delete: {
    operationId: "delete",
    summary: "Deletes a key",
    parameters: [ifMatch, ifNoneMatch, once],
    responses: {
      200: answer("The number of deleted keys.", ref("Deleted")),
      ...refusals(condition, mismatch),
    },
  },
  post: {
    operationId: "change",
    summary: "Changes a value in place",
    parameters: [
      {
        ...query("op", { enum: atomicOperations }, "The operation."),
        required: true,
      },
      query("by", { ...integer64, default: 1 }, "For `incr`: the number to add."),
      query(
        "value",
        textSchema,
        "For `max` and `min`: an integer. For `append`: the text, if there is no body.",
      ),
      query("min", integer64, "For `incr`: 409 if the result would be less."),
      query("max", integer64, "For `incr`: 409 if the result would be greater."),
      query(
        "ttl",
        duration,
        "For `touch`, and for `incr` if it creates the key: the key expires after this time.",
      ),
      ttlHeader,
      once,
    ],
    requestBody: {
      description: "For `append`: the bytes to append.",
      content: { "*/*": anyBytes },
    },
    responses: {
      200: {
        description: "The new value. `getdel` returns the deleted value.",
        headers: written,
        content: { "application/json": { schema: ref("Changed") }, "*/*": anyBytes },
      },
      ...refusals(
        [404, "The key does not exist, for `getdel` and `touch`."],
        [409, "The operation is impossible for the current value."],
        mismatch,
      ),
    },
  },
};

/** A line of a listing with `delimiter`. */
const group = { type: "object", required: ["prefix"], properties: { prefix: textSchema } };

const rangePath: PathItem = {
  get: {
    operationId: "list",
    summary: "Lists rows in the order of their keys' bytes",
    description: "With `Accept: application/x-ndjson`, streams all rows, one in a line.",
    parameters: [
      ...selection,
      query(
        "limit",
        {
          type: "integer",
          minimum: 1,
          maximum: defaultLimits.listRowsMax,
          default: defaultLimits.listRowsDefault,
        },
        "Maximum number of rows. NDJSON has no default.",
      ),
      query("cursor", textSchema, "The `cursor` of the page before: continues after it."),
      query("reverse", flag, "Lists in descending order."),
      query("keys", flag, "Lists rows without their values."),
      query("count", flag, "Returns only the number of rows."),
      query(
        "delimiter",
        textSchema,
        "Groups keys that contain this text after `prefix`. Each group is one of `prefixes`.",
      ),
      ...readingParameters,
    ],
    responses: {
      200: {
        description: "The rows, or their number.",
        headers: readingHeaders,
        content: {
          "application/json": { schema: { oneOf: [ref("Listing"), ref("Count")] } },
          "application/x-ndjson": { schema: { oneOf: [ref("Row"), group] } },
        },
      },
      ...refusals(),
    },
  },
  delete: {
    operationId: "deleteRange",
    summary: "Deletes all selected rows, in one log entry",
    description: "Without `limit`: deletes all rows or, if there are too many, none.",
    parameters: [
      ...selection,
      query(
        "limit",
        { type: "integer", minimum: 1, maximum: defaultLimits.rangeRowsMax },
        "Maximum number of rows.",
      ),
      once,
    ],
    responses: {
      200: answer("The number of deleted keys.", ref("Deleted")),
      ...refusals(mismatch),
    },
  },
};

const folderInPath = inPath(
  "folder",
  { type: "string", maxLength: keyBytesMax },
  "The beginning of the keys, up to the slash before the `:`. Empty (`/v1/kv/:`) for all keys.",
);
const folderPath: PathItem = {
  get: {
    operationId: "keysBelow",
    summary: "Lists all keys below a path, as one array",
    parameters: [folderInPath, ...readingParameters],
    responses: {
      200: {
        description: "The keys in the order of their bytes.",
        headers: readingHeaders,
        content: { "application/json": { schema: { type: "array", items: textSchema } } },
      },
      ...refusals(),
    },
  },
  delete: {
    operationId: "deleteBelow",
    summary: "Deletes all keys below a path, in several log entries",
    description:
      "With an idempotency key, in one log entry: deletes all keys or, if there are too many, none.",
    parameters: [folderInPath, once],
    responses: {
      200: answer("The number of deleted keys.", ref("Deleted")),
      ...refusals(mismatch),
    },
  },
};

const watching: Described = {
  operationId: "watch",
  summary: "Streams changes, each once and in order",
  description:
    "Streams server-sent events or, with `Accept: application/x-ndjson`, JSON, one change in a line. The id of " +
    "an event is its revision, so an EventSource resumes by itself. If nothing changes, a `progress` event " +
    "follows every five seconds. If the node knows no leader, a request with `Accept: text/event-stream` gets " +
    "a stream that ends at once, because an EventSource does not connect again after a 503.",
  parameters: [
    query("key", textSchema, "Only changes of this key."),
    ...selection,
    query(
      "since",
      indexSchema,
      "Only changes after this revision. Without it, changes from now on.",
    ),
    query("prev", flag, "Adds the row before each change."),
    query(
      "token",
      textSchema,
      "For an `EventSource`, which cannot send headers: a token for watching.",
    ),
    header("Last-Event-ID", "Equivalent to `since`, and takes precedence."),
  ],
  responses: {
    200: {
      description:
        "The stream ends when the client disconnects or falls behind, or when the node stops.",
      content: {
        "text/event-stream": { schema: textSchema },
        "application/x-ndjson": { schema: ref("Change") },
      },
    },
    ...refusals([
      410,
      "The history after `since` is compacted. `oldestRevision` is the oldest possible `since`.",
    ]),
  },
};

function simple(operationId: string, summary: string, name: string, schema: object) {
  const body = { type: "object", required: [name], properties: { [name]: schema } };
  return {
    get: { operationId, summary, responses: { 200: answer(summary, body), ...refusals() } },
  };
}

const { post: _post, ...itemOperations } = keyPath;
const baseInPath = inPath(
  "base",
  { type: "string" },
  "One segment. The item `user/ada` of the base `shop` is the key `shop/user/ada`.",
);

/** The operations of `item` under `/v1/unstorage/{base}`. */
function belowBase(item: PathItem, pathParameters: readonly Parameter[]): PathItem {
  const operations = Object.entries(item).map(([method, operation]) => {
    const others = (operation.parameters ?? []).filter((each) => each.in !== "path");
    const described: Described = {
      ...operation,
      operationId: `${operation.operationId}InBase`,
      summary: `${operation.summary}, for unstorage`,
      parameters: [baseInPath, ...pathParameters, ...others],
    };
    return [method, described] as const;
  });
  return Object.fromEntries(operations);
}

export const paths: Paths = {
  "/v1/kv/{key}": Object.fromEntries(
    Object.entries(keyPath).map(([method, described]) => [
      method,
      { ...described, parameters: [keyInPath, ...(described.parameters ?? [])] },
    ]),
  ),
  "/v1/kv/{folder}/:": folderPath,
  "/v1/unstorage/{base}/{key}": belowBase(itemOperations, [keyInPath]),
  "/v1/unstorage/{base}/:": belowBase(folderPath, []),
  "/v1/kv": rangePath,
  "/v1/txn": {
    post: {
      operationId: "transact",
      summary: "Executes a transaction: checks all conditions, and executes one side as a whole",
      parameters: [once],
      requestBody: bodyOf("Transaction"),
      responses: {
        200: answer("The results of the executed side.", ref("TransactionResult"), {
          "X-KV-Revision": revisionHeader,
        }),
        ...refusals(
          [409, "An operation is impossible for the current value. Nothing was executed."],
          mediaType,
          mismatch,
        ),
      },
    },
  },
  ...batchPaths,
  "/v1/watch": { get: watching },
  ...denoPaths,
  ...objectPaths,
  ...clusterPaths,
  ...tokenPaths,
  ...standbyPaths,
  ...nodePaths,
  "/livez": simple("live", "Whether the process works", "live", { const: true }),
  "/readyz": simple("ready", "Whether the node has caught up with a leader; 503 if not", "ready", {
    const: true,
  }),
  "/version": simple("version", "The version of the program", "version", textSchema),
  "/metrics": {
    get: {
      operationId: "metrics",
      summary: "Metrics for Prometheus",
      responses: {
        200: {
          description: "Text, version 0.0.4.",
          content: { "text/plain": { schema: textSchema } },
        },
        ...refusals(),
      },
    },
  },
  "/openapi.json": {
    get: {
      operationId: "describe",
      summary: "This document",
      responses: { 200: answer("OpenAPI 3.1.", { type: "object" }), ...refusals() },
    },
  },
};

/** Paths without HEAD, because their headers say nothing about the data. */
const headless: ReadonlySet<string> = new Set([
  ...["/v1/backup", "/v1/watch", "/v1/log", "/v1/log/copy"],
]);

/** Adds the HEAD of each GET: the answer is equal, but has no body. */
function withHead(path: string, item: PathItem): PathItem {
  const { get } = item;
  if (get === undefined || headless.has(path)) return item;
  const responses = Object.entries(get.responses).map(([status, response]) => {
    const { content: _, ...rest } = response as { readonly content?: object };
    return [status, rest] as const;
  });
  const head: Described = {
    ...get,
    operationId: `${get.operationId}Head`,
    summary: `${get.summary}: the headers alone`,
    responses: Object.fromEntries(responses),
  };
  return { ...item, head };
}

export const served: Paths = Object.fromEntries(
  Object.entries(paths).map(([path, item]) => [path, withHead(path, item)]),
);
