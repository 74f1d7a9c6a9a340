/** Changes as they happen, over as many connections as it takes. */

import { shardOfRevision } from "../client/wire/shard-key.ts";
import type { ChangeJson } from "../client/watch/watch-place.ts";
import { codeOf, sleep, stream, withQuery } from "./api.ts";
import { dataPath } from "./keyspace-choice.ts";

export interface FollowedKeys {
  /** `key` or `prefix`. */
  readonly selection: Readonly<Record<string, string>>;
  /**
   * All changes up to this revision have arrived. Undefined: begin with the changes from now on. If a connection breaks
   * within a revision, its changes arrive again. A watch of several shards has a revision for each.
   */
  since?: number | readonly number[] | undefined;
}

interface Line extends Omit<ChangeJson, "type"> {
  readonly type: ChangeJson["type"] | "progress";
  readonly revisions?: readonly number[];
}

const againMs = 1_000;

export type WatchNews =
  | {
      readonly kind: "changes";
      /** A late change was made before the present connection began, so its arrival does not tell its time. */
      readonly changes: readonly (ChangeJson & { readonly isLate: boolean })[];
    }
  /** The node has forgotten some changes. The watch goes on from now. */
  | { readonly kind: "missed" }
  | { readonly kind: "failed"; readonly error: unknown };

const watchPath = ({ selection, since }: FollowedKeys): string =>
  withQuery(dataPath("/v1/watch"), { ...selection, since: since?.toString() });

/** The present revision of each shard. A token that may only watch can learn it in no other way. */
async function presentRevisions(
  { selection }: FollowedKeys,
  signal: AbortSignal,
): Promise<readonly number[]> {
  for await (const lines of stream<Line>(watchPath({ selection }), signal)) {
    const progress = lines.find(({ type }) => type === "progress");
    if (progress !== undefined) return progress.revisions ?? [progress.revision];
  }
  throw new Error("the node has ended the watch");
}

/** Connects again after each error, until `signal` aborts. */
export async function* followChanges(
  following: FollowedKeys,
  signal: AbortSignal,
): AsyncGenerator<WatchNews> {
  while (!signal.aborted) {
    try {
      const present =
        following.since === undefined ? [] : await presentRevisions(following, signal);
      const isLate = (revision: number): boolean =>
        revision <= (present[present.length > 1 ? shardOfRevision(revision) : 0] ?? 0);
      for await (const lines of stream<Line>(watchPath(following), signal)) {
        for (const line of lines) advance(following, line);
        const changes = lines.filter((line): line is ChangeJson => line.type !== "progress");
        yield {
          kind: "changes",
          changes: changes.map((change) => ({ ...change, isLate: isLate(change.revision) })),
        };
      }
    } catch (error) {
      if (signal.aborted) return;
      const isMissed = codeOf(error) === "compacted";
      if (isMissed) following.since = undefined;
      yield isMissed ? { kind: "missed" } : { kind: "failed", error };
    }
    await sleep(againMs);
  }
}

function advance(following: FollowedKeys, { type, last, revision, revisions }: Line): void {
  const known = following.since;
  if (type === "progress") following.since = revisions ?? revision;
  else if (last)
    following.since =
      typeof known === "object" ? known.with(shardOfRevision(revision), revision) : revision;
}
