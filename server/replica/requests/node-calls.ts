/** Calls of the node as promises. The node calls back in its own turn, where the exception of one request would stop it. */

import type { MachineNumber } from "../../state/commands/command-header.ts";
import type { Node } from "../loop/node.ts";
import type { ReadAnswer } from "../loop/pending-reads.ts";
import type { WriteAnswer } from "../loop/pending-writes.ts";
import type { Result } from "../../store/failure.ts";
import { executedIn, type Executed } from "./command-answers.ts";
import { writeFailure } from "./failures.ts";

export type ExecutedWrite = Result<{ readonly result: Executed }>;

/** Resolves when the node has applied every write that was acknowledged before. */
export const whenCurrent = (node: Node): Promise<ReadAnswer> =>
  new Promise((resolve) => node.read(resolve));

export function whenWritten(
  node: Node,
  command: Uint8Array,
  machine: MachineNumber | undefined,
): Promise<ExecutedWrite> {
  return new Promise((resolve, reject) => {
    const done = (answer: WriteAnswer): void => {
      let written: ExecutedWrite;
      try {
        written = answer.ok ? executedIn(answer.result) : writeFailure(answer, node);
      } catch (error) {
        reject(error);
        return;
      }
      resolve(written);
    };
    node.write(command, done, machine);
  });
}
