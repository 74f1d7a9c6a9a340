/**
 * A call of a method whose connection was closed may have ended the process of its node. If the next node got it at once, two nodes
 * would be down together. So the client gives the node time to restart, and marks the further tries (`node/service/guard/trials.ts`).
 * If a relaying node or a proxy has lost the call, the client cannot tell which node had it, and waits for all of them.
 *
 * A browser does not tell a closed connection from a node that is down. There the client marks the further tries, but does not wait,
 * because a node that is down would delay the first call of every page.
 */

import { pause } from "../values/time.ts";
import type { Call } from "./call.ts";
import type { Limit } from "./limit.ts";
import type { Miss } from "./misses.ts";
import type { NodeProbes } from "./node-probes.ts";
import { requestInit, type Fetch } from "./request-parts.ts";

/** Marks a call that an earlier node has lost. */
export const resentHeaders = { "KV-Resent": "1" } as const;

/** The wait takes at most this share of the time that the call has left, because the node may never return. */
const waitShare = 1 / 4;
const waitMsMax = 5_000;
const lookMs = 100;

export function mayHaveEndedNode({ needsMethod }: Call, { error, silence }: Miss): boolean {
  if (needsMethod !== true) return false;
  if (silence !== null) return silence.isClosed === true;
  return error.outcome === "unknown" && (error.code === "timeout" || error.status === 502);
}

/**
 * A `fetch` for the node at `origin` that marks its request, if a page may send that header there. Some proxies
 * do not allow the header, and the browser would block the whole call. So a request without an effect tries the header first.
 */
export const markingIfAllowed =
  (fetch: Fetch, origin: string): Fetch =>
  async (url, init) => {
    const probe = requestInit(
      { method: "GET", headers: resentHeaders },
      init.signal as AbortSignal,
    );
    const response = await fetch(`${origin}/version`, probe).catch(() => null);
    if (response === null) return fetch(url, init);
    await response.body?.cancel();
    return fetch(url, {
      ...init,
      headers: { ...(init.headers as Record<string, string>), ...resentHeaders },
    });
  };

/** Resolves when the node that had the call is ready, or the wait is over. `urls` are the addresses of all nodes. */
export async function restartAfter(
  { url, silence }: Miss,
  { urls, probes }: { readonly urls: readonly string[]; readonly probes: NodeProbes },
  limit: Limit,
): Promise<void> {
  const ready = new AbortController();
  const waiting = AbortSignal.any([ready.signal, limit.signal]);
  const look = async (each: string): Promise<void> => {
    while (!waiting.aborted && !(await probes.isReady(each))) await pause(lookMs, waiting);
  };
  await Promise.race([
    Promise.all((silence === null ? urls : [url]).map(look)),
    pause(Math.min(waitMsMax, limit.leftMs * waitShare), waiting),
  ]);
  ready.abort();
}
