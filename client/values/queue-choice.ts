/**
 * The library chooses `queues` for its own deletions, such as those of a typed store. A node of 2.0.0 rejects that field, so such
 * a deletion is sent again without it. A choice of the program is never dropped.
 */

import { KvError } from "./error.ts";
import type { DeletionSelection } from "./selection.ts";

const isImplied = Symbol("the library has chosen `queues`");

/** A choice in `selection` stays. */
export const withQueues = <Given extends DeletionSelection>(
  selection: Given,
  queues: "keep" | "delete",
): Given =>
  selection.queues === undefined ? { ...selection, queues, [isImplied]: true } : selection;

export const hasImpliedQueues = (selection: object): boolean => isImplied in selection;

export const withoutImpliedQueues = <Given extends object>(selection: Given): Given =>
  hasImpliedQueues(selection) ? { ...selection, queues: undefined } : selection;

/** Whether a node does not know the field. */
export const isUnknownQueues = (error: unknown): boolean =>
  KvError.is(error, "bad_request") && /(?:^|\.)queues$/.test(error.field ?? "");
