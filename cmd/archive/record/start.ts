/** Finds the head from which an archiver without a spool continues. */

import { StartError } from "../../../node/process/exit.ts";
import type { SegmentHead } from "../read/format.ts";
import { otherClusterAdvice, type ArchiverPorts } from "./ports.ts";

interface StartOptions extends Pick<ArchiverPorts, "archive" | "log"> {
  readonly clusterId: string;
}

/** The head before the first segment. */
export function emptyHead(clusterId: string): SegmentHead {
  const first = { sequence: 1, timeMs: 0 };
  return { clusterId, sequence: 0, timeMs: 0, first, keyspaces: [], deleted: [] };
}

/** Rejects with a `StartError` if this archiver cannot continue the archive. */
export async function storedStart(options: StartOptions): Promise<SegmentHead> {
  const { archive, clusterId, log } = options;
  const { location } = archive.store;
  const { head, last } = await archive.end((text) => log.warn(text));
  if (head === null) {
    if (last > 0)
      throw new StartError(`${location} has only damaged segments; use another location`);
    return emptyHead(clusterId);
  }
  if (head.clusterId !== clusterId) {
    throw new StartError(
      `${location} has the archive of cluster ${head.clusterId}, and the endpoints belong to ${clusterId}; ${otherClusterAdvice}`,
    );
  }
  if (head.sequence === last) return head;
  // No restore can pass the damaged segments, so every group needs a new base.
  const keyspaces = head.keyspaces.map((each) => ({ ...each, feeds: [] }));
  return { ...head, sequence: last, keyspaces };
}
