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

/** Yields the changes in batches. Yields null if the node has forgotten some of them: then it goes on from now. */
export async function* followChanges(
  following: FollowedKeys,
  signal: AbortSignal,
): AsyncGenerator<readonly ChangeJson[] | null> {
  while (!signal.aborted) {
    const { selection, since } = following;
    try {
      const path = withQuery(dataPath("/v1/watch"), { ...selection, since: since?.toString() });
      for await (const lines of stream<Line>(path, signal)) {
        for (const { type, last, revision, revisions } of lines) {
          const known = following.since;
          if (type === "progress") following.since = revisions ?? revision;
          else if (last)
            following.since =
              typeof known === "object"
                ? known.with(shardOfRevision(revision), revision)
                : revision;
        }
        yield lines.filter((line): line is ChangeJson => line.type !== "progress");
      }
    } catch (error) {
      if (signal.aborted) return;
      const code = codeOf(error);
      if (["forbidden", "bad_request", "cross_shard", "no_keyspace"].includes(code)) throw error;
      if (code === "compacted") {
        following.since = undefined;
        yield null;
      }
    }
    await sleep(againMs);
  }
}
