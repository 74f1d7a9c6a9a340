/**
 * A call of a method whose connection was closed may have ended the process of its node. If the next node got it at once, two nodes
 * would be down together. So the client gives the node time to restart, and marks the further tries (`node/service/guard/trials.ts`).
 */

import { pause } from "../values/time.ts";
import type { Call } from "./call.ts";
import type { Limit } from "./limit.ts";
import type { Miss } from "./misses.ts";
import type { NodeProbes } from "./node-probes.ts";

/** Older nodes reject unknown headers that begin with `X-KV-`, and ignore this one. */
export const resentHeaders = { "KV-Resent": "1" } as const;

/** The wait takes at most this share of the time that the call has left, because the node may never return. */
const waitShare = 1 / 4;
const waitMsMax = 5_000;
const lookMs = 100;

export const mayHaveEndedNode = ({ needsMethod }: Call, { silence }: Miss): boolean =>
  needsMethod === true && silence?.isClosed === true;

/** Resolves when the node at `url` is ready, or the wait is over. */
export async function restartOf(url: string, probes: NodeProbes, limit: Limit): Promise<void> {
  const ready = new AbortController();
  const waiting = AbortSignal.any([ready.signal, limit.signal]);
  const look = async (): Promise<void> => {
    while (!waiting.aborted && !(await probes.isReady(url))) await pause(lookMs, waiting);
  };
  await Promise.race([look(), pause(Math.min(waitMsMax, limit.leftMs * waitShare), waiting)]);
  ready.abort();
}
