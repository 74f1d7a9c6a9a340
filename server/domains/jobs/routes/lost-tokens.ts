/** The request with which a worker learns that a running job was cancelled (`client/jobs/lease-watch.ts`). */

import * as v from "valibot";
import { watchedTokensMax } from "../../../../client/wire/step-records.ts";
import { jsonKind } from "../../../api/operations/answer-kinds.ts";
import { operation } from "../../../api/operations/command.ts";
import { heldAtMost, timeParameter } from "../../../api/operations/common-fields.ts";
import { dueKey, duePrefix, isJobToken, partsOfToken } from "../state/job-rows.ts";
import { badRequest, type Result } from "../../../store/failure.ts";
import { documented, namedObject, optionalField } from "../../../store/field.ts";
import { ofQueue } from "../store/fields.ts";
import { Interruption } from "../store/interruption.ts";
import { accessTo, type QueueAccess } from "../store/queue-access.ts";
import { QueueListeners } from "../state/queue-news.ts";

type Lost = Result<{ readonly lost: string[]; readonly revision: number }>;

async function readLost({ store, queue }: QueueAccess, tokens: readonly string[]): Promise<Lost> {
  const then = tokens.map((token) => ({ op: "get", key: dueKey(queue, token) }) as const);
  const read = await store.transact({ op: "transaction", conditions: [], then, otherwise: [] });
  if (!read.ok) return read;
  const isHeld = read.results.map((each) => each.op === "get" && each.row !== null);
  return { ok: true, lost: tokens.filter((_, at) => isHeld[at] !== true), revision: read.revision };
}

async function awaitLost(
  access: QueueAccess,
  tokens: readonly string[],
  { forMs, gone }: { readonly forMs: number; readonly gone: AbortSignal },
): Promise<Lost> {
  const { store, node, queue } = access;
  const left = new Interruption(gone);
  const stops = tokens.map((token) =>
    node.replica.listeners
      ?.of(QueueListeners)
      .onLeaving(queue, partsOfToken(token)?.id ?? "", () => left.interrupt()),
  );
  try {
    const first = await readLost(access, tokens);
    if (!first.ok || first.lost.length > 0 || forMs === 0) return first;
    // No job has this key. The watch ends the wait if this node stops or loses its leader.
    const key = duePrefix(queue);
    const watch = await store.watch({ key, since: first.revision, forMs, signal: left.signal });
    if (!watch.ok) return watch.code === "compacted" ? first : watch;
    for await (const batch of watch.batches) {
      const over = batch.find((event) => event.type === "over");
      if (over?.failure) return over.failure;
    }
    return left.isInterrupted ? await readLost(access, tokens) : first;
  } finally {
    for (const stop of stops) stop?.();
    left.close();
  }
}

export const getLostTokens = operation({
  id: "getLostTokens",
  summary: "Tells which tokens no job has, or waits until one of their jobs leaves the queue",
  route: "GET /v1/jobs/{queue}/lost",
  path: ofQueue,
  query: {
    tokens: documented(v.string(), `At most ${watchedTokensMax} tokens, separated by commas.`),
    wait: optionalField(heldAtMost(timeParameter), "Maximum time to wait. Default: not at all."),
  },
  answer: jsonKind(
    "The tokens whose jobs were cancelled, have ended, or have other tokens.",
    namedObject("LostTokens", { lost: v.array(v.string()) }),
  ),
  async run(_, { queue, tokens: text, wait = 0 }, call) {
    const tokens = text.split(",");
    if (tokens.length > watchedTokensMax || tokens.some((each) => !isJobToken(each)))
      return badRequest(
        `\`tokens\` is a list of 1 to ${watchedTokensMax} tokens of jobs, separated by commas`,
        "tokens",
      );
    const waiting = { forMs: wait, gone: call.requester.disconnectSignal() };
    const found = await awaitLost(accessTo(queue, call), tokens, waiting);
    return found.ok ? { ok: true, lost: found.lost } : found;
  },
});
