/** Turns the result of the query for one key into the answer to a get. */

import { assert } from "../../base/assert.ts";
import { staleFailure } from "../../store/failure.ts";
import type { QueryAnswer } from "../../store/options.ts";
import type { GetAnswer } from "../../store/store.ts";
import type { ReplicaStatus } from "../loop/replica-status.ts";

export function getAnswer(
  answer: QueryAnswer,
  info: Pick<ReplicaStatus, "mayLackAcknowledged"> | undefined,
): GetAnswer {
  if (!answer.ok) return answer;
  assert(answer.answer.type === "get", "the result is that of a get");
  const { row } = answer.answer;
  const { level } = answer.meta;
  const { revision } = answer;
  if (level !== "local") return { ok: true, level, row, revision };
  if (row === null && info?.mayLackAcknowledged) {
    return staleFailure(
      "this node has just started, and its log has entries that may be committed; " +
        "the key may be in one of them: try again, or ask another node",
    );
  }
  return { ok: true, ...answer.meta, row, revision };
}
