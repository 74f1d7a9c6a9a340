/**
 * The part of a person when two voters differ and the third one needs the state of one of them. No node can tell which
 * of the two is right, so the cluster waits.
 */

import type { NodeId } from "../../server/raft/entry.ts";
import type { SimProcess } from "../../lab/process/process.ts";

/** Ends the doubt. Returns false if no node is in doubt. */
export function endDoubt(processes: readonly SimProcess[], leftOut: Set<NodeId>): boolean {
  const doubted = processes.find(({ life }) => life?.replica.info.isDoubted);
  if (!doubted?.life) return false;
  const wrong = processes.find(({ machineFile }) => machineFile.silentChange !== 0);
  if (wrong !== undefined) {
    // The person puts the right state back on the node with the wrong one.
    if (wrong.life) wrong.kill(false);
    wrong.machineFile.silentChange = 0;
    leftOut.delete(wrong.id);
    wrong.start();
    return true;
  }
  // Another fault has removed the wrong state. The person deletes the directory of that node, so it gets the right one.
  const { differing } = doubted.life.replica.info;
  const lost = processes.find(({ id }) => id !== doubted.id && differing.includes(id));
  if (lost === undefined) return false;
  lost.wipe();
  leftOut.delete(lost.id);
  lost.start();
  return true;
}
