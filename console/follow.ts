/** Changes as they happen, over as many connections as it takes. */

import type { ChangeJson } from "../client/watch/watch-place.ts";
import { codeOf, sleep, stream, withQuery } from "./api.ts";
import { dataPath } from "./keyspace-choice.ts";

export interface FollowedKeys {
  /** `key` or `prefix`. */
  readonly selection: Readonly<Record<string, string>>;
  /**
   * All changes up to this revision have arrived. Undefined: begin with the changes from now on. If a connection breaks
   * within a revision, its changes arrive again.
   */
  since?: number | undefined;
}

interface Line extends Omit<ChangeJson, "type"> {
  readonly type: ChangeJson["type"] | "progress";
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
        for (const { type, last, revision } of lines) {
          if (type === "progress" || last) following.since = revision;
        }
        yield lines.filter((line): line is ChangeJson => line.type !== "progress");
      }
    } catch (error) {
      if (signal.aborted) return;
      const code = codeOf(error);
      if (["forbidden", "bad_request", "no_keyspace"].includes(code)) throw error;
      if (code === "compacted") {
        following.since = undefined;
        yield null;
      }
    }
    await sleep(againMs);
  }
}
