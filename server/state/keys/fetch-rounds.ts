/** Fetches needs that come in rounds (`RoundsNeed` in `prefetch.ts`). */

import type { RowReader } from "../rows/rows.ts";
import type { Fetching, Need, PlainNeed, Rounds } from "./prefetch.ts";

export const isPlain = (need: Need): need is PlainNeed => need.kind !== "rounds";

/** Joins the first rounds of all needs, then their second rounds, and so on. Plain needs belong to the first round. */
export function* roundsOf(needs: readonly Need[], rows: RowReader, keysMax = Infinity): Rounds {
  let open = needs.flatMap((need) => (isPlain(need) ? [] : [need.rounds(rows, keysMax)]));
  for (let round = needs.filter(isPlain); ; round = []) {
    const unfinished: Rounds[] = [];
    for (const rounds of open) {
      const next = rounds.next();
      if (next.done === true) continue;
      round.push(...next.value);
      unfinished.push(rounds);
    }
    if (round.length > 0) yield round;
    if (unfinished.length === 0) return;
    open = unfinished;
  }
}

export interface RoundFetcher {
  fetch(round: readonly PlainNeed[]): Fetching | null;
  /** If it returns false, no further round begins, so no further row is read. */
  canFetch(): boolean;
}

/** Fetches one round after the other. Returns null if no round has to wait. */
export function fetchRounds(rounds: Rounds, fetcher: RoundFetcher): Fetching | null {
  let done: (() => void) | null = null;
  const advance = (): "waiting" | "done" => {
    const fetching = nextFetching(rounds, fetcher);
    fetching?.(() => {
      if (advance() === "done") done?.();
    });
    return fetching === null ? "done" : "waiting";
  };
  return advance() === "done" ? null : (given) => void (done = given);
}

function nextFetching(rounds: Rounds, fetcher: RoundFetcher): Fetching | null {
  try {
    while (fetcher.canFetch()) {
      const next = rounds.next();
      if (next.done === true) break;
      const fetching = fetcher.fetch(next.value);
      if (fetching !== null) return fetching;
    }
  } catch {
    // A row is damaged. If that matters, the read that follows reports it.
  }
  return null;
}
