/** The state of a node in one line, for the message of a failed check. */

import type { SimProcess } from "../../lab/process/process.ts";

export function describeNode({ id, life, refusal }: SimProcess): string {
  if (!life) return `node ${id} is down (${refusal ?? "not started"})`;
  const { role, term, leaderId } = life.replica.leadership;
  const { appliedIndex } = life.replica.machine.applied;
  const { commitIndex, lastLogIndex } = life.replica.info;
  return (
    `node ${id}: ${role}, term ${term}, leader ${leaderId}, log to ${lastLogIndex}, ` +
    `committed ${commitIndex}, applied ${appliedIndex}`
  );
}
