/** `delrange ""` deletes all keys, and so does `delrange "$PREFIX"` in a script if the variable is not set. */

import type { DeclaredQuestion } from "../parse/declared-words.ts";

/** Whether the command deletes from all keys, although it lacks `--all`. */
export function deletesByEmptyPrefix({ command, values }: DeclaredQuestion): boolean {
  const { all, prefix, start, end } = values;
  const selectsAll = prefix === "" && start === undefined && end === undefined;
  return command.name === "delrange" && selectsAll && all !== true;
}
