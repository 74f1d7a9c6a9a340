/**
 * The parts of applying an entry that depend on the features of its configuration. A new feature that changes what an
 * entry does adds a member. `../rules.ts` chooses the members for a configuration. A domain adds the types of its own
 * members with `declare module`, and declares their newest form as its `rules`.
 */

import type { CommandResult } from "../commands/command.ts";
import { outlivesDeadline } from "./expire.ts";
import { failureOfKeeping } from "./kept-deadlines.ts";
import { putProblem } from "./lease-operations.ts";
import { remember, sweepRequests } from "./once.ts";
import { domainTable } from "../../base/domain-tables.ts";

export interface Rules {
  /** The result of an idempotent command on keys, as it is stored and returned. */
  readonly storedForm: (result: CommandResult) => CommandResult;
  readonly remember: typeof remember;
  readonly sweepRequests: typeof sweepRequests;
  /** Maximum number of rows with a deadline. */
  readonly deadlinesMax: number;
  readonly outlivesDeadline: typeof outlivesDeadline;
  readonly putProblem: typeof putProblem;
  readonly failureOfKeeping: typeof failureOfKeeping;
}

export interface DeclaresRules {
  /** The members that the domain adds to `Rules`, as they are if every feature is in force. */
  readonly rules?: Partial<Rules>;
}

const coreRules: Partial<Rules> = {
  storedForm: (result) => result,
  remember,
  sweepRequests,
  deadlinesMax: Infinity,
  outlivesDeadline,
  putProblem,
  failureOfKeeping,
};

/** The rules if every feature is in force. */
export const newestRules: () => Rules = domainTable(
  (domains: readonly DeclaresRules[]) =>
    Object.assign({}, coreRules, ...domains.map(({ rules }) => rules)) as Rules,
);
