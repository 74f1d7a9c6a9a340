/** Many quick writes, and the first changes of a watch, for tests of the history on real nodes. */

import { once } from "node:events";
import { get, type Agent, type IncomingMessage } from "node:http";
import { createInterface } from "node:readline";
import { type ClusterNode, formationMs } from "./cluster.ts";
import { until } from "./wait.ts";

export const putsPerTransaction = 125;

/** Puts the keys `other/0` and so on, from number `from`, in one transaction. Returns its revision. */
export async function putOthers(
  node: ClusterNode,
  { from, keys, value, agent }: { from: number; keys: number; value: string; agent?: Agent },
): Promise<number> {
  const then = Array.from({ length: putsPerTransaction }, (_, at) => {
    return { op: "put", key: `other/${((from + at) * 7_919) % keys}`, value };
  });
  const asked = { headers: { "Content-Type": "application/json" }, body: JSON.stringify({ then }) };
  const answer = await node.ask("POST", "/v1/txn", { ...asked, ...(agent && { agent }) });
  if (answer.status !== 200) throw new Error(`${answer.status} ${answer.text}`);
  return answer.json()["revision"] as number;
}

interface WatchLine {
  readonly type: string;
  readonly revision: number;
  readonly key: string;
  readonly value?: string;
  readonly prev?: { readonly value: string };
  readonly last?: boolean;
}

interface WatchTarget {
  /** The path of a keyspace. */
  readonly base?: string;
  readonly headers?: Record<string, string>;
}

/** Reads a watch until `isEnough` returns true. Returns the status, or null if the node sends the watcher away. */
async function readWatch(
  { httpPort: port }: ClusterNode,
  { base = "", headers, query }: WatchTarget & { readonly query: URLSearchParams },
  isEnough: (line: WatchLine) => boolean,
): Promise<number | null> {
  const request = get({
    host: "127.0.0.1",
    port,
    path: `${base}/v1/watch?${query.toString()}`,
    headers: { Accept: "application/x-ndjson", ...headers },
  });
  try {
    const [answer] = (await once(request, "response")) as [IncomingMessage];
    const { statusCode: status = 0 } = answer;
    if (status !== 200) return status === 503 ? null : status;
    // `destroy` causes an error after the loop has ended.
    const lines = createInterface({ input: answer }).on("error", () => {});
    for await (const line of lines) if (isEnough(JSON.parse(line) as WatchLine)) return status;
    return null;
  } finally {
    request.destroy();
  }
}

/**
 * Calls `found` with each change up to the newest revision, and returns the status. The first `progress` event is not the end,
 * because it may come in the middle of a search. If the node is sick or has no leader for a moment, the watch continues.
 */
export async function watchUntilCurrent(
  node: ClusterNode,
  parameters: string,
  found: (change: WatchLine) => void,
  target: WatchTarget = {},
): Promise<number> {
  const [query, fromNow] = [new URLSearchParams(parameters), new URLSearchParams(parameters)];
  fromNow.delete("since");
  let newest = 0;
  const findNewest = () =>
    readWatch(node, { ...target, query: fromNow }, ({ revision }) => {
      newest = revision;
      return true;
    });
  const catchUp = () => {
    const changes: WatchLine[] = [];
    return readWatch(node, { ...target, query }, (line) => {
      const isProgress = line.type === "progress";
      if (!isProgress) changes.push(line);
      if (!isProgress && line.last !== true) return false;
      for (const change of changes.splice(0)) found(change);
      query.set("since", String(line.revision));
      return isProgress && line.revision >= newest;
    });
  };
  const status = await untilServed(findNewest);
  return status === 200 ? untilServed(catchUp) : status;
}

/** Repeats a watch that the node has sent away. An error, such as a broken connection, is a failure at once. */
async function untilServed(read: () => Promise<number | null>): Promise<number> {
  const ending = await until("the node serves the watch", formationMs, () =>
    read().catch((error: Error) => error),
  );
  if (typeof ending !== "number") throw ending;
  return ending;
}
