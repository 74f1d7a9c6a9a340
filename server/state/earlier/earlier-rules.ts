/**
 * The rules of earlier releases, for the replay of their log entries.
 *
 * A node writes no command until its cluster has the *baseline*: the features that 2.0.0 enables by itself. But it still
 * applies entries from before the baseline. They are in the tail of an upgraded log, in the log of a standby, and in every
 * archive for as long as it exists. Replicas and restores compare hashes, so such an entry must write exactly the bytes that
 * its release wrote. A migration of the files cannot replace this, because replicas stop at different entries.
 *
 *   1. `applyCommand` asks `../rules.ts` for the `Rules` of the configuration as of the entry.
 *   2. `Rules` begins with the functions of this version (`../keys/newest-rules.ts`).
 *   3. For each feature that the configuration lacks, this file replaces the members that it changed.
 *
 * | without the feature | an entry | file |
 * |---|---|---|
 * | `result-codes` | stores a rejection as a sentence | `sentences.ts` |
 * | `joined-results`, `lasting-requests` | stores each result with its key, and deletes keys early | `earlier-requests.ts` |
 * | `unlimited-expiry` | rejects a deadline above a limit | `deadline-limit.ts` |
 * | `exact-lease-counts` | counts a key again that its lease already has | this file |
 * | `series-blocks` | merges values at once, into plain pages | `plain-series.ts` |
 * | `job-options`, `job-turns`, `job-groups`, `step-records` | ignores newer fields and tokens of jobs | `earlier-jobs.ts` |
 * | `job-records` | stores a job as keys | `jobs/` |
 * | `release-3`, which a hold to 2.0.0 lacks too | lets a newer debounced job pass an older one, opens no output in a retry, deletes no progress, and adds one id with and without `idUntil` | `job-returns.ts` |
 * | `queue-parts` | stores the parts of a queue as keys, deletes them with any range, and rejects no collision with a key | `earlier-jobs.ts` |
 * | `release-3` | lets an open output expire, and creates a missing key by a put that keeps its deadline | this file |
 * | `release-3` | ignores the settings in a write to an existing stream | `stream-settings.ts` |
 * | `release-3` | allows 64 indexes, indexes no deep value, and lets a unique index take an array or an object as null | `shallow-indexes.ts` |
 * | `queue-parts` | creates a strict index that omits all keys with the names of a queue's data | this file |
 * | `queue-parts` | ignores the settings of job groups | `earlier-jobs.ts` |
 *
 * The other features of the baseline only allow new commands, which earlier logs do not contain.
 *
 * Never change what these rules do, even if it is a fault. They also call functions of this version, so a feature that
 * changes one of those must keep its old form. The samples in `test/released` have the hashes to compare with.
 */

import type { Feature } from "../features/known-features.ts";
import { attachProblem } from "../keys/lease-operations.ts";
import type { Rules } from "../keys/newest-rules.ts";
import { deadlinesMax } from "./deadline-limit.ts";
import { earlierJobRules } from "./earlier-jobs.ts";
import { rememberAsBefore, rememberUnjoined } from "./earlier-requests.ts";
import { runPlainSeriesCommand } from "./plain-series.ts";
import { withSentence } from "./sentences.ts";
import { shallowIndexRules } from "./shallow-indexes.ts";
import { withoutLaterSettings } from "./stream-settings.ts";

/** `has` tells whether a feature is in force. With all features, the result has the members of `newest`. */
export function withEarlierRules(newest: Rules, has: (feature: Feature) => boolean): Rules {
  return {
    ...newest,
    ...(!has("result-codes") && { storedForm: withSentence }),
    ...(!has("joined-results") && { remember: rememberUnjoined }),
    ...(!has("lasting-requests") && { remember: rememberAsBefore, sweepRequests: () => 0 }),
    ...(!has("unlimited-expiry") && { deadlinesMax }),
    ...(!has("exact-lease-counts") && { putProblem: attachProblem }),
    ...(!has("series-blocks") && { runSeriesCommand: runPlainSeriesCommand }),
    ...(!has("queue-parts") && { indexes: { ...newest.indexes, queueNames: undefined } }),
    ...(!has("release-3") && {
      outlivesDeadline: () => false,
      failureOfKeeping: () => null,
      streamOperation: withoutLaterSettings,
      indexes: shallowIndexRules,
    }),
    jobs: earlierJobRules(newest.jobs, has),
  };
}
