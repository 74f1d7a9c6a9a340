/** Watches the moves of replicas for a command, until they have ended or cannot go on. */

import { plainKind } from "../../api/operations/answer-kinds.ts";
import { operation } from "../../api/operations/command.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { httpStatusOf, type Failure } from "../../store/failure.ts";
import { pendingMovesJson, type PendingLeader, type PendingMove } from "../../store/keyspaces.ts";
import { keyspacesPhrase } from "./placement/phrases.ts";
import { untilAborted } from "../../base/delay.ts";

export const listMoves = operation({
  id: "moves",
  summary: "Lists the shards whose replicas are not yet on the wanted nodes",
  route: "GET /v1/moves",
  answer: plainKind("The moves.", pendingMovesJson),
  run: ({ keyspaces }) => keyspaces.moves(),
});

export const movesContinue = "the moves continue; kv keyspace list shows when they have ended";

const askEveryMs = 250;
/** After this many answers without a change, the command says so, or ends if no move can go on. */
const patience = 40;

export interface MoveWatch {
  readonly selects: (move: PendingMove) => boolean;
  /** Also waits until the planned leaders lead. */
  readonly awaitsLeaders?: boolean;
  readonly signal: AbortSignal | undefined;
  readonly tell: ((line: string) => void) | undefined;
}

/** A change of the leader takes a moment, so it counts as waiting, and the command does not wait long for it. */
const asMove = ({ keyspace, shard, leader }: PendingLeader): PendingMove => ({
  keyspace,
  shard,
  from: [],
  to: [],
  obstacle: `node ${leader} has not taken over the leadership`,
});

/** Resolves to null when the selected moves have ended. */
export async function untilMoved(
  store: Pick<CommandStore, "send" | "signalAfter">,
  { selects, awaitsLeaders, signal, tell }: MoveWatch,
): Promise<Failure | null> {
  const seen = new Set<string>();
  let [lastLine, unchanged, blocked] = ["", 0, 0];
  for (;;) {
    const sent = await sendOperation(store, listMoves, {}, { signal });
    if (signal?.aborted) return unfinished("interrupted");
    const moves = sent.ok ? sent.answer.moves.filter(selects) : null;
    if (sent.ok && awaitsLeaders) moves?.push(...(sent.answer.leaders ?? []).map(asMove));
    if (moves?.length === 0) return null;
    const obstacle = sent.ok ? obstacleOfAll(moves ?? []) : sent.detail;
    blocked = obstacle === null ? 0 : blocked + 1;
    // A request without an answer may have taken seconds.
    const isFinal = !sent.ok && (httpStatusOf(sent.code) < 429 || sent.code === "timeout");
    if (obstacle !== null && (blocked >= patience || isFinal)) return unfinished(obstacle);
    if (moves !== null) {
      for (const { keyspace, shard } of moves) seen.add(`${keyspace}/${shard}`);
      const names = keyspacesPhrase(moves.map(({ keyspace }) => keyspace));
      const line = `${seen.size - moves.length} of ${seen.size} moved; waiting for ${names}`;
      unchanged = line === lastLine ? unchanged + 1 : 0;
      if (unchanged % patience === 0) tell?.(line);
      lastLine = line;
    }
    await untilAborted(store.signalAfter(askEveryMs));
  }
}

const unfinished = (reason: string): Failure => ({
  ok: false,
  code: "timeout",
  detail: `${reason}; ${movesContinue}`,
});

/** Null if one of the moves can go on. */
function obstacleOfAll(moves: readonly PendingMove[]): string | null {
  const byObstacle = Map.groupBy(moves, ({ obstacle }) => obstacle);
  if (byObstacle.has(null)) return null;
  const parts = [...byObstacle].map(([obstacle, own]) => {
    return `${keyspacesPhrase(own.map(({ keyspace }) => keyspace))} must wait, because ${obstacle}`;
  });
  return parts.join("; ");
}
