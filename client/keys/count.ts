/** Counts. The client asks for them in parts, so that each request has a bounded amount of work. */

import { ClusterPin } from "../requests/cluster-pin.ts";
import type { GetOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { queryText, readParameters, selectionParameters } from "../requests/request-parts.ts";
import { KvError } from "../values/error.ts";
import type { Selection } from "../values/selection.ts";

export async function fetchCount(
  read: RequestPort["read"],
  selection: Selection & GetOptions,
): Promise<number> {
  const whole = { ...selectionParameters(selection), ...readParameters(selection), count: "true" };
  // The parts of one count must come from one cluster.
  const pin = ClusterPin.ofRevision();
  const ask = async (part: Readonly<Record<string, string | undefined>>) => {
    const path = `/v1/kv${queryText({ ...whole, ...part })}`;
    const { count, cursor } = jsonOf(await read({ path, pin }, selection));
    if (typeof count !== "number") throw notOfNode();
    return { count, cursor: typeof cursor === "string" ? cursor : undefined };
  };
  try {
    let total = 0;
    let cursor: string | undefined;
    do {
      const part = await ask({ partial: "true", cursor });
      total += part.count;
      cursor = part.cursor;
    } while (cursor !== undefined);
    return total;
  } catch (error) {
    // A node of an older version counts only the whole range.
    if (KvError.is(error, "bad_request") && error.field === "partial") return (await ask({})).count;
    throw error;
  }
}
