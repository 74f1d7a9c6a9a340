/** Fetches needs that come in stages (`StagesNeed` in `server/state/port/prefetch.ts`). */

import type { RowReader } from "../rows/rows.ts";
import type { Fetching, Need, PlainNeed, Stages } from "../port/prefetch.ts";

export const isPlain = (need: Need): need is PlainNeed => need.kind !== "stages";

/** Joins the first stages of all needs, then their second stages, and so on. Plain needs belong to the first stage. */
export function* stagesOf(needs: readonly Need[], rows: RowReader, keysMax = Infinity): Stages {
  let open = needs.flatMap((need) => (isPlain(need) ? [] : [need.stages(rows, keysMax)]));
  for (let stage = needs.filter(isPlain); ; stage = []) {
    const unfinished: Stages[] = [];
    for (const stages of open) {
      const next = stages.next();
      if (next.done === true) continue;
      stage.push(...next.value);
      unfinished.push(stages);
    }
    if (stage.length > 0) yield stage;
    if (unfinished.length === 0) return;
    open = unfinished;
  }
}

export interface StageFetcher {
  fetch(stage: readonly PlainNeed[]): Fetching | null;
  /** If it returns false, no further stage begins, so no further row is read. */
  canFetch(): boolean;
}

/** Fetches one stage after the other. Returns null if no stage has to wait. */
export function fetchStages(stages: Stages, fetcher: StageFetcher): Fetching | null {
  let done: (() => void) | null = null;
  const advance = (): "waiting" | "done" => {
    const fetching = nextFetching(stages, fetcher);
    fetching?.(() => {
      if (advance() === "done") done?.();
    });
    return fetching === null ? "done" : "waiting";
  };
  return advance() === "done" ? null : (given) => void (done = given);
}

function nextFetching(stages: Stages, fetcher: StageFetcher): Fetching | null {
  try {
    while (fetcher.canFetch()) {
      const next = stages.next();
      if (next.done === true) break;
      const fetching = fetcher.fetch(next.value);
      if (fetching !== null) return fetching;
    }
  } catch {
    // A row is damaged. If that matters, the read that follows reports it.
  }
  return null;
}
