/**
 * Keeps a typed store away from the data of queues, which has addresses among the keys. Nodes of 2.0.0 accept all these requests.
 *
 * | call | in a folder that a queue may have |
 * |---|---|
 * | list, count | says `jobs=false` |
 * | get | checks the content type of the entry. For a name such as `job/7.result`, it also lists that key |
 * | delete, getAndDelete | is the deletion of a range with one key, which keeps queues |
 * | get in `txn` | for a name such as `job/7`, is the read of a range with one key, which shows no job |
 * | watch | checks the content types |
 * | other writes | the nodes reject them |
 */

import { withQueues } from "../values/queue-choice.ts";
import type { Selection } from "../values/selection.ts";
import { hasNameOfJob, mayBeInQueue } from "../wire/queue-data.ts";

/** The JSON of a request leaves symbols out. */
const onlyKeys = Symbol("only keys");

/** No key lies between a key and the same key with the smallest character after it. */
export const rangeOfKey = (key: string) => ({ start: key, end: `${key}\u0001` });

export const mayShowQueue = ({ key, prefix, start }: Selection & { readonly key?: string }) =>
  [key, prefix, start].some((name) => typeof name === "string" && mayBeInQueue(name));

/** Marks a selection, or the operation `get` or `delete`. */
export const withOnlyKeys = <Given extends object>(given: Given): Given =>
  mayShowQueue(given) ? { ...given, [onlyKeys]: true } : given;

export const hasOnlyKeys = (given: object): boolean => onlyKeys in given;

export const onlyKeysParameters = (selection: object) => ({
  jobs: hasOnlyKeys(selection) ? "false" : undefined,
});

/** The JSON of an operation as the nodes get it. */
export function sparingQueues(operation: object): object {
  if (!hasOnlyKeys(operation)) return operation;
  const { key, ...fields } = operation as { readonly op: string; readonly key: string };
  if (fields.op === "get")
    return hasNameOfJob(key) ? { ...fields, op: "range", ...rangeOfKey(key) } : operation;
  return withQueues({ ...fields, op: "deleteRange", ...rangeOfKey(key) }, "keep");
}
