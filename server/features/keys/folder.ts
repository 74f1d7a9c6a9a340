/**
 * `/v1/kv/FOLDER/:`: all keys that begin with `FOLDER/`. GET returns their names as one JSON array, and DELETE
 * deletes them. Both work in pages, so that a folder of any size needs little memory.
 */

import { responseOf, type RequestHead } from "../../api/http/answer.ts";
import { deleteInSteps } from "../../store/delete-steps.ts";
import type { Store, DeleteRangeAnswer, ListAnswer } from "../../store/store.ts";
import { CutOff, type Failure } from "../../store/failure.ts";
import {
  readHeaders,
  idempotencyOf,
  unsupportedHeader,
  refusedConditions,
} from "../../api/headers.ts";
import { folderOfPath, pathOf, queryOf } from "../../store/format/key-path.ts";
import { methodNotAllowed, problemResponse } from "../../api/http/problem.ts";
import { defaultLimits } from "../../limits.ts";
import { parseQuery, readOptionsOf, readParameters } from "../../api/query.ts";

/** Maximum keys in one page. */
const pageKeysMax = defaultLimits.rangeRowsMax;

export interface FolderPath {
  readonly target: string;
  /** A prefix of all keys that the client does not see (see `unstorage.ts`). */
  readonly base: string;
}

export async function answerFolder(
  head: RequestHead,
  { target, base }: FolderPath,
  store: Store,
): Promise<Response> {
  const { method } = head;
  const isRead = method === "GET" || method === "HEAD";
  const folder = folderOfPath(pathOf(target));
  if (!folder.ok) return problemResponse(folder, { write: !isRead });
  const { prefix } = folder;
  if (isRead) return keys({ prefix, base, query: queryOf(target) }, store);
  if (method === "DELETE") return clear(head, { target, prefix }, store);
  return responseOf(methodNotAllowed(method, "GET, HEAD, DELETE"));
}

interface Listed {
  readonly prefix: string;
  readonly base: string;
  readonly query: string;
}

async function keys({ prefix, base, query }: Listed, store: Store): Promise<Response> {
  const parsed = parseQuery(query, readParameters);
  if (!parsed.ok) return problemResponse(parsed);
  const recent = readOptionsOf(parsed.parameters);
  if (!recent.ok) return problemResponse(recent);
  const page = (after: string | null): Promise<ListAnswer> =>
    store.list({ ...recent.options, prefix, after, limit: pageKeysMax, keysOnly: true });
  const first = await page(null);
  if (!first.ok) return problemResponse(first);
  const headers = {
    "Content-Type": "application/json",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-cache",
    "X-KV-Revision": String(first.revision),
    ...readHeaders(first, recent.options),
  };
  return new Response(arrayOf(first, page, base.length), { headers });
}

type Page = Extract<ListAnswer, { readonly ok: true }>;

/** Streams the names. At most one page is in memory. If a later page fails, the answer ends without its `]`. */
function arrayOf(
  first: Page,
  pageAfter: (after: string | null) => Promise<ListAnswer>,
  baseLength: number,
): ReadableStream {
  const encoder = new TextEncoder();
  let page: Page | null = first;
  let opening = "[";
  return new ReadableStream({
    async pull(controller) {
      if (page === null) {
        controller.close();
        return;
      }
      const { rows, more, last }: Page = page;
      const names = rows.map(({ key }) => JSON.stringify(key.slice(baseLength))).join(",");
      controller.enqueue(encoder.encode(`${opening}${names}${more ? "" : "]"}`));
      if (rows.length > 0) opening = ",";
      if (!more) {
        page = null;
        return;
      }
      const next = await pageAfter(last);
      if (!next.ok) throw new CutOff(next.detail);
      page = next;
    },
  });
}

async function clear(
  head: RequestHead,
  { target, prefix }: { readonly target: string; readonly prefix: string },
  store: Store,
): Promise<Response> {
  const unsupported = unsupportedOption(head, target);
  if (unsupported !== null) return problemResponse(unsupported, { write: true });
  const repeated = idempotencyOf(head, { target, body: new Uint8Array() });
  if (!repeated.ok) return problemResponse(repeated, { write: true });
  // With an idempotency key, the deletion must be one log entry. It fails if the folder has too many keys.
  const isOneEntry = repeated.idempotency.idempotencyKey !== undefined;
  const answer = await (isOneEntry
    ? store.deleteRange({ prefix }, repeated.idempotency)
    : deleteAll(store, prefix));
  if (!answer.ok) return problemResponse(answer, { write: true });
  const { deleted, revision } = answer;
  const headers = { "Content-Type": "application/json", "X-KV-Revision": String(revision) };
  return new Response(JSON.stringify({ deleted, revision }), { headers });
}

function unsupportedOption(head: RequestHead, target: string): Failure | null {
  const parsed = parseQuery(queryOf(target), []);
  if (!parsed.ok) return parsed;
  return refusedConditions(head, "it is for a single key") ?? unsupportedHeader(head);
}

async function deleteAll(store: Store, prefix: string): Promise<DeleteRangeAnswer> {
  const { answer, before } = await deleteInSteps(store, { prefix });
  return answer.ok || before === 0 ? answer : { ...answer, outcome: "unknown" };
}
