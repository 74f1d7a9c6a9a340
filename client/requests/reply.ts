/** Reads the parts that most answers of the nodes have. */

import { textOf } from "../values/bytes.ts";
import type { Reply } from "./call.ts";
import { KvError, objectIn } from "../values/error.ts";

/** `name` is in lower case. */
export const headerOf = (
  reply: Pick<Reply, "headers"> & { header?(name: string): string | null },
  name: string,
): string | null =>
  // The object of all headers takes longer to make than the rest of a call.
  reply.header === undefined ? reply.headers.get(name) : reply.header(name);

/** The error for an answer that no node gives. A write with such an answer has the outcome `unknown`. */
export const notOfNode = (outcome?: "unknown"): KvError =>
  new KvError("protocol", "the answer is not one of this store; check the endpoints", { outcome });

/** Whether the node lacks the route, as a node of an earlier release does. */
export const isUnknownRoute = (error: unknown): boolean =>
  KvError.is(error, "not_found") && error.message.includes("no such path");

/** Returns the JSON object in the body, or an empty object if the body has none. */
export const jsonOf = ({ bytes }: Reply): Readonly<Record<string, unknown>> =>
  objectIn(textOf(bytes));

/** The revision in the headers. `outcome` is that of a write whose answer has none. */
export function revisionOf(reply: Reply, outcome?: "unknown"): number {
  const revision = Number(headerOf(reply, "x-kv-revision") ?? Number.NaN);
  if (!Number.isSafeInteger(revision)) throw notOfNode(outcome);
  return revision;
}
