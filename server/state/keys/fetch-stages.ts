/** Fetches needs that come in stages (`StagesNeed` in `server/state/port/prefetch.ts`). */

import type { RowReader } from "../rows/rows.ts";
import type { Fetching, Need, PlainNeed, Stages } from "../port/prefetch.ts";

export const isPlain = (need: Need): need is PlainNeed => need.kind !== "stages";

/** Joins the first stages of all, then their second stages, and so on. A stage may be empty. */
export function* together(all: readonly Iterator<readonly PlainNeed[], unknown, void>[]): Stages {
  for (let open = all; ;) {
    const stage: PlainNeed[] = [];
    open = open.filter((stages) => {
      const next = stages.next();
      if (next.done !== true) for (const need of next.value) stage.push(need);
      return next.done !== true;
    });
    if (open.length === 0) return;
    yield stage;
  }
}

/** The stages of all needs. Plain needs belong to the first stage. */
export function* stagesOf(needs: readonly Need[], rows: RowReader, keysMax = Infinity): Stages {
  const staged = needs.flatMap((need) => (isPlain(need) ? [] : [need.stages(rows, keysMax)]));
  for (const stage of together([[needs.filter(isPlain)].values(), ...staged]))
    if (stage.length > 0) yield stage;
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
