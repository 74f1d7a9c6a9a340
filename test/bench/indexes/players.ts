/** The values and the index of the benchmark, and the requests for them. */

import { setTimeout as pause } from "node:timers/promises";
import type { Nodes } from "../disks/store.ts";
import { AwaitedConnection } from "../http-connection.ts";
import { keyPrefix } from "../subject.ts";

export interface Player {
  readonly team: string;
  readonly score: number;
  readonly notes: string;
}

export const randomBelow = (end: number): number => Math.floor(Math.random() * end);
const [teamCount, scoreEnd] = [10, 1e9];

/** Its JSON has about `bytes` bytes. */
export const randomPlayer = (bytes: number): Player => ({
  team: `t${randomBelow(teamCount)}`,
  score: randomBelow(scoreEnd),
  notes: "x".repeat(Math.max(0, bytes - 42)),
});

const definition = `prefix=${encodeURIComponent(keyPrefix)}&fields=team,score`;

/** Creates the index, and waits until it is ready. Throws unless it has `keyCount` entries. */
export async function buildIndex(port: number, keyCount: number): Promise<void> {
  for (; ; await pause(250)) {
    const response = await fetch(`http://127.0.0.1:${port}/v1/indexes?${definition}`, {
      method: "PUT",
    });
    const text = await response.text();
    // An election is a result of the benchmark.
    if (response.status === 503) continue;
    const { state, entries } = JSON.parse(text) as { state?: string; entries?: number };
    if (state === "ready" && entries === keyCount) return;
    if (state !== "building") throw new Error(`the index was not built: ${text}`);
  }
}

/** A page of 20 players of a team. It begins at one of `places` places, which leave enough players after them. */
export function pagePath(places = scoreEnd): string {
  const place = randomBelow(places);
  const equals = encodeURIComponent(`["t${place % teamCount}"]`);
  return `/v1/indexes/rows?${definition}&equals=${equals}&start=${(0.9 * scoreEnd * place) / places}&limit=20`;
}

/** Sends a request, and resolves to the status of its response. `key` is a random stored key. */
export type Sender = (connection: AwaitedConnection, key: string) => Promise<number>;

/** Makes the clients of `disks/load.ts` call `send`. */
export const sending = (nodes: Nodes, send: Sender): Nodes => ({
  ...nodes,
  async connect(port) {
    const connection = await AwaitedConnection.open(port);
    return {
      async call(_, key) {
        const status = await send(connection, key);
        if (status >= 300) console.error(`a request has failed with status ${status}`);
        return status < 300;
      },
      close: () => connection.close(),
    };
  },
});
