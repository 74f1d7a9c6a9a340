/**
 * The names that could change the effect of a request that does not obey them. In a read, these are the names with a meaning in kv.
 * In a write, any name could be meant as a limit, unless it is a remark.
 */

/** These parameters say whose state is read, and of which time. */
export const placingParameters: readonly string[] = [
  ...["keyspace", "keyspaces", "shard", "node"],
  ...["revision", "revisions", "min_revision", "max_stale"],
];

/**
 * On some route, each of these parameters selects data, or the time at which it is read. `level` is not among them: it only
 * permits a weaker read, so ignoring it is harmless.
 */
export const selectingParameters: readonly string[] = [
  ...placingParameters,
  ...["key", "prefix", "start", "end", "limit", "cursor", "since", "after", "wait", "watch"],
];

/** `min_revision`, `minRevision` and `Min-Revision` are one name, and so are `ttl` and `ttlMs`. */
const stemOf = (name: string): string =>
  name
    .toLowerCase()
    .replace(/[-_]/g, "")
    .replace(/(?<=.)(?:ms|seconds|id|name|s)$/, "");

const conditions = ["if", "if_match", "if_none_match", "if_revision", "condition", "when", "value"];
const versions = ["rev", "create_revision", "expected_revision", "etag", "cas"];
const selections = ["id", "only", "except", "where", "filter", "delimiter", "reverse"];
const modes = ["ttl", "lease", "idempotency_key", "dry_run", "force", "op"];
/** Nodes send these `X-KV-` headers to each other. */
const ofNodes = ["page_bytes", "unread", "unexecuted", "standby_directory"];

const effectiveStems: ReadonlySet<string> = new Set(
  [selectingParameters, conditions, versions, selections, modes, ofNodes].flat().map(stemOf),
);

const remarkStems: ReadonlySet<string> = new Set(
  [
    ...["reason", "comment", "note", "message", "description", "ticket"],
    ...["user", "by", "actor", "client", "client_version", "app", "user_agent"],
    ...["request_id", "trace_id", "span_id", "correlation_id"],
  ].map(stemOf),
);

/** Whether a field of a body, or a header without its `X-KV-` or `X-`, only says who sends a request, or why. */
export const isRemark = (name: string): boolean => remarkStems.has(stemOf(name));

/** For a header of a read, without its `X-KV-` or `X-`. */
export const isEffectiveName = (name: string): boolean => effectiveStems.has(stemOf(name));
