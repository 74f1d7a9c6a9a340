/** Counts what a queue has left in the store. */

import type { Client } from "../../../../../client/client.ts";
import { textOf } from "../../../../../client/values/bytes.ts";

/** 0 if a queue has left no job, no failed job, no part and no key. */
export async function leftOfQueue(kv: Client, queue: string): Promise<number> {
  const path = `/v1/kv?count&jobs=true&prefix=${encodeURIComponent(`${queue}/`)}`;
  const answer = await kv.request({ method: "GET", path });
  return (JSON.parse(textOf(answer.bytes)) as { count: number }).count;
}

/** The keys with a prefix, and the addresses of jobs and parts. It reads one page. */
export async function addressesBelow(
  kv: Pick<Client, "request">,
  prefix: string,
): Promise<string[]> {
  const path = `/v1/kv?jobs=true&limit=10000&prefix=${encodeURIComponent(prefix)}`;
  const answer = await kv.request({ method: "GET", path });
  return (JSON.parse(textOf(answer.bytes)) as { rows: { key: string }[] }).rows.map(
    ({ key }) => key,
  );
}
