/** Notes on the long work that runs beside the requests, because it explains slower writes. */

import type { ReplicaCondition } from "../../../replica/shards/replica-report.ts";
import { nodesWith, type ShardSurvey } from "./shard-survey.ts";
import { workOf } from "../../../replica/loop/slices.ts";

export function workNotes(survey: ShardSurvey): string[] {
  const { keyspaces, shards } = survey.catalog;
  return workOf().flatMap(({ condition, note }) => {
    const busy = shards.filter(
      (shard) => nodesWith(survey, shard, condition as ReplicaCondition).length > 0,
    );
    return keyspaces
      .filter(({ id }) => busy.some(({ keyspace }) => keyspace === id))
      .map(({ name }) => `keyspace ${name}: ${note}`);
  });
}
