/** Names of the simulated data directories and members. */

import type { Member } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";

/** The data directory on every simulated disk. */
export const nodePath = "node";

/** Directory of group 0 on every simulated disk. */
export const simulatedGroup: string = `${nodePath}/group-0`;

/**
 * Incarnation of a node's data directory: 32 hex digits, as in a real directory. `number` counts the
 * directories of the node from 1.
 */
export const incarnationOf = (id: NodeId, number: number): string =>
  `${String(number).padStart(16, "0")}${String(id).padStart(16, "0")}`;

export const memberNamed = (id: NodeId, incarnation: string): Member => ({
  id,
  role: "voter",
  raft: `raft-${id}:1`,
  http: `http-${id}:1`,
  incarnation,
});
