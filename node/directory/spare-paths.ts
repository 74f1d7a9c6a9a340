/** Files and directories of a group that a node can do without. */

import { StartError } from "../process/exit.ts";
import { diskErrorIn } from "../process/fatal-error.ts";

const sparePath =
  /^(.*\/group-\d+\/(?:(history)|snapshots|standbys|state\.sqlite-(?:before|incoming|migrating)))(?:\/|$)/;

/** If the error has such a path as its cause, adds that deleting the path is enough. Other errors are returned unchanged. */
export function adviseToDeleteSpare(error: unknown): unknown {
  if (!(error instanceof StartError)) return error;
  const [, path, history] = sparePath.exec(diskErrorIn(error.cause)?.path ?? "") ?? [];
  if (path === undefined) return error;
  const cost =
    history === undefined
      ? "it has only temporary data"
      : "the node then loses its history, but no key";
  const problem = error.message.replace(/; see --data-dir$/, "");
  return new StartError(`${problem}; deleting ${path} is enough: ${cost}`, error.exitCode, {
    cause: error.cause,
  });
}
