/**
 * Rejects the pages of `kv export` of 1.4.0. That command only lists keys, so its export would lack jobs and streams without an error.
 *
 * Its requests have neither `Accept` nor `User-Agent`, also behind a proxy. Another program can send the same request, so a page
 * is rejected only if the export would be incomplete.
 */

import type { RequestHead } from "../../../api/http/answer.ts";
import type { ListCheck, ListQuery } from "../../../api/operations/row-listing.ts";
import { badRequest, type Failure } from "../../../store/failure.ts";
import type { Store } from "../../../store/store.ts";
import { streamRowsPrefix } from "../../streams/state/stream-rows.ts";
import { jobOfKey } from "../state/job-rows.ts";
import { isAddress } from "../state/part-addresses.ts";

const pageRows = 1_000;

const ofExport: ReadonlySet<string> = new Set(["prefix", "cursor", "limit", "revision"]);

export const refusalOfEarlierExport: ListCheck = (store, query, head) =>
  mayBeEarlierExport(query, head) ? incompleteExport(store, query) : null;

const mayBeEarlierExport = (query: ListQuery, { headers }: RequestHead): boolean =>
  query.limit === pageRows &&
  !headers.has("accept") &&
  !headers.has("user-agent") &&
  Object.entries(query).every(([name, value]) => value === undefined || ofExport.has(name));

/** `kv import` of 2.0.0 looks for kept ids with this list. Without them, it would add finished jobs again. */
export const isOfEarlierImport = (query: ListQuery, { headers }: RequestHead): boolean =>
  query.keys === true &&
  query.limit === pageRows &&
  query.prefix?.endsWith("/job/") === true &&
  headers.get("user-agent") === "kv";

/** Null if the page leaves out nothing. */
async function incompleteExport(
  store: Pick<Store, "list">,
  { prefix = "", cursor, revision }: ListQuery,
): Promise<Failure | null> {
  const page = { prefix, keysOnly: true, ...(revision !== undefined && { revision }) };
  const asked = { ...page, after: cursor ?? null, limit: pageRows };
  const [keys, streams] = await Promise.all([
    store.list({ ...asked, withAddresses: true }),
    store.list({ ...page, prefix: streamRowsPrefix + prefix, limit: 1 }),
  ]);
  if (!keys.ok) return keys;
  if (!streams.ok) return streams;
  const addresses = keys.rows.filter(({ key }) => isAddress(key));
  const shown = addresses.length === 0 ? keys : await store.list(asked);
  if (!shown.ok) return shown;
  const shownKeys = new Set(shown.rows.map(({ key }) => key));
  const hasParts = addresses.some(({ key }) => !shownKeys.has(key));
  const hasJobs = keys.rows.some(({ key }) => jobOfKey(key) !== null);
  if (streams.rows.length === 0 && !hasJobs && !hasParts) return null;
  return badRequest(
    "kv export of 1.4.0 would leave out jobs or streams; upgrade kv. If this is another program, add jobs=false",
    "jobs",
  );
}
