/** One queue, as a request sees it. */

import type { Reach } from "../../../api/operations/operation.ts";
import type { JobSurroundings } from "./job-surroundings.ts";
import type { Store } from "../../../store/store.ts";
import { noteQueue } from "./queue-names.ts";

export interface QueueAccess {
  /** It checks the rights of the request. */
  readonly store: Store;
  readonly node: JobSurroundings;
  readonly queue: string;
}

export function accessTo(queue: string, { port, node }: Reach): QueueAccess {
  noteQueue(node.replica, queue);
  return { store: port.store, node, queue };
}
