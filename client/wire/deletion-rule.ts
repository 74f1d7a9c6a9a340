/** Decides which selections a deletion accepts, for nodes, commands and the client. An empty bound is usually a variable that is not set. */

import { isBounded, type KeyBounds } from "./key-order.ts";

export type DeletedBounds = KeyBounds & { readonly all?: boolean | undefined };

/** Whether a deletion keeps or deletes the queues in its range. */
export const queueChoices = ["keep", "delete"] as const;

export type QueueChoice = (typeof queueChoices)[number];

/** How the caller writes the parts of a selection. */
interface SelectionWords {
  readonly all: string;
  readonly bounds?: string | undefined;
}

/** Null if the deletion has either `all` or a bound, and no empty bound widens it. */
export function deletionProblem(
  selection: DeletedBounds,
  { all, bounds = "`prefix`, `start` or `end`" }: SelectionWords,
): { readonly field: "all" | "prefix" | "start"; readonly detail: string } | null {
  const { prefix, start, end } = selection;
  if (selection.all === true) {
    const detail = `\`all\` cannot be combined with ${bounds}; use one of them`;
    return isBounded(selection) ? { field: "all", detail } : null;
  }
  if (!isBounded(selection)) {
    const detail = `the selection is empty; give ${bounds}, or ${all} to delete everything`;
    return { field: "prefix", detail };
  }
  if (start === "") {
    const detail = "`start` is empty; set it, or leave it out to delete from the first key";
    return { field: "start", detail };
  }
  // A range with both ends names its keys.
  if (prefix === "" && (start === undefined || end === undefined))
    return { field: "prefix", detail: "`prefix` is empty; set it, or leave it out" };
  return null;
}
