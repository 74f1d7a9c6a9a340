/** Sends one query (`wire/query.ts`). It is a read, although its method is `POST`. */

import type { RecencyOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { isUnknownRoute, jsonOf, notOfNode } from "../requests/reply.ts";
import { queryText, recencyParameters } from "../requests/request-parts.ts";
import { isJsonRow, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import type { QueryResponse, WireQuery } from "../wire/query.ts";

const headers = { "content-type": "application/json" };

export async function sendQuery(
  read: RequestPort["read"],
  { prefix, query }: { readonly prefix: string; readonly query: WireQuery },
  options: RecencyOptions,
): Promise<QueryResponse<JsonEntry>> {
  const path = `/v1/query${queryText({ prefix, ...recencyParameters(options) })}`;
  const reply = await read({ path, headers, body: JSON.stringify(query) }, options).catch(
    (error: unknown) => {
      if (!isUnknownRoute(error)) throw error;
      throw new KvError("not_found", "queries need nodes of kv 3.0 or later; upgrade all nodes");
    },
  );
  const json = jsonOf(reply);
  const { rows, scanned } = json;
  if (!Array.isArray(rows) || !rows.every(isJsonRow) || typeof scanned !== "number")
    throw notOfNode();
  return json as object as QueryResponse<JsonEntry>;
}
