/** Counts what a queue has left in the store. */

import type { Client } from "../../../../../client/client.ts";

/** 0 if a queue has left no job, no failed job and no key. A count of all its keys lacks the jobs. */
export async function leftOfQueue(kv: Client, queue: string): Promise<number> {
  let left = 0;
  // A job moves in this direction.
  for (const part of ["due/", "failed/due/", ""])
    left += await kv.count({ prefix: `${queue}/${part}` });
  return left;
}
