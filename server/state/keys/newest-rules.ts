/**
 * The parts of applying an entry that depend on the features of its configuration. A new feature that changes what an
 * entry does adds a member here. `../rules.ts` chooses the members for a configuration.
 */

import type { CommandResult } from "../commands/command.ts";
import type { StreamOperation } from "../../domains/streams/state/stream.ts";
import { indexRules, type IndexRules } from "../../domains/indexes/state/strict-indexes.ts";
import { jobRules, type JobRules } from "../../domains/jobs/state/job-rules.ts";
import type { RowReader } from "../rows/rows.ts";
import { runSeriesCommand } from "../../domains/series/state/series.ts";
import { outlivesDeadline } from "./expire.ts";
import { putProblem } from "./lease-operations.ts";
import { remember, sweepRequests } from "./once.ts";

export interface Rules {
  /** The result of an idempotent command on keys, as it is stored and returned. */
  readonly storedForm: (result: CommandResult) => CommandResult;
  readonly remember: typeof remember;
  readonly sweepRequests: typeof sweepRequests;
  /** Maximum number of rows with a deadline. */
  readonly deadlinesMax: number;
  readonly outlivesDeadline: typeof outlivesDeadline;
  readonly putProblem: typeof putProblem;
  readonly runSeriesCommand: typeof runSeriesCommand;
  /** The operation on a stream as it is executed. */
  readonly streamOperation: (rows: RowReader, operation: StreamOperation) => StreamOperation;
  readonly indexes: IndexRules;
  readonly jobs: JobRules;
}

/** The rules if every feature is in force. */
export const newestRules: Rules = {
  storedForm: (result) => result,
  remember,
  sweepRequests,
  deadlinesMax: Infinity,
  outlivesDeadline,
  putProblem,
  runSeriesCommand,
  streamOperation: (_, operation) => operation,
  indexes: indexRules,
  jobs: jobRules,
};
