/** Notes on the long work that runs beside the requests, because it explains slower writes. */

import type { ReplicaCondition } from "../../../replica/shards/replica-report.ts";
import { nodesWith, type ShardSurvey } from "./shard-survey.ts";

const texts = {
  builds_index: "an index is being built; see kv index list",
  clears_index: "the entries of a dropped index are being deleted",
  converts_jobs: "the keys are searched once for jobs in an earlier format, to convert them",
} satisfies Partial<Record<ReplicaCondition, string>>;

export function workNotes(survey: ShardSurvey): string[] {
  const { keyspaces, shards } = survey.catalog;
  return Object.entries(texts).flatMap(([condition, text]) => {
    const busy = shards.filter(
      (shard) => nodesWith(survey, shard, condition as ReplicaCondition).length > 0,
    );
    return keyspaces
      .filter(({ id }) => busy.some(({ keyspace }) => keyspace === id))
      .map(({ name }) => `keyspace ${name}: ${text}`);
  });
}
