/** Runs a query on one replica: chooses a plan (`plan.ts`), and scans it (`scan.ts`). */

import { queryLimits } from "../../../../client/wire/query.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import type { FieldIndex } from "../state/index-list.ts";
import { advisedIndex, planOfKeys, plansOf, type Plan, type PrefixQuery } from "./plan.ts";
import { rangeOfRun } from "./run-range.ts";
import {
  overScanMax,
  replacedState,
  scan,
  type ScanAccess,
  type ScanOptions,
  type Scanned,
} from "./scan.ts";

export interface Found extends Scanned {
  readonly index: FieldIndex | null;
  readonly advisedIndex: readonly string[] | undefined;
}

/** A query has failed at `scanMax`, and an index of these fields would help. */
export type AdvisedFailure = Failure & { readonly advisedIndex?: readonly string[] | undefined };

/** A result names a better index after this many scanned keys. */
const adviceKeysMin = 5_000;
/** There are no statistics. Another plan wins if it has fewer entries than this, and than the best plan. */
const probedEntriesMax = 256;
/** Each run of a plan costs one more read in a probe. */
const probedRunsMax = 32;

interface FindOptions extends Omit<ScanOptions, "scanMax"> {
  /** They are ready, and have an entry for each key that can match. */
  readonly indexes: readonly FieldIndex[];
  /** The revision at which the indexes were read. */
  readonly minRevision: number;
}

export async function findMatches(
  access: ScanAccess,
  query: PrefixQuery,
  options: FindOptions,
): Promise<Result<Found> | AdvisedFailure> {
  const { indexes } = options;
  const asked = query.scanMax ?? queryLimits.scanned;
  const scanMax = query.conditions
    ? Math.min(asked, queryLimits.scannedInTransaction)
    : // A list of keys has a run for each, and only a single run can end early.
      Math.max(asked, query.mayEndEarly ? queryLimits.listValues : 0);
  let plan = await smallestOf(access, query.prefix, plansOf(indexes, query));
  let found = await scan(access, query, plan, { ...options, scanMax });
  if (found === overScanMax && query.mayEndEarly === true) {
    plan = planOfKeys(query);
    found = await scan(access, query, plan, { ...options, scanMax });
  }
  if (found === overScanMax) return tooManyKeys(query, plan, scanMax);
  if (!found.ok) return found;
  if (found.revision < options.minRevision) return replacedState;
  const advised = found.scanned > adviceKeysMin ? advisedIndex(query, plan) : undefined;
  return { ...found, index: plan.index, advisedIndex: advised };
}

function tooManyKeys(query: PrefixQuery, plan: Plan, scanMax: number): AdvisedFailure {
  const fields = advisedIndex(query, plan);
  const hasNullRun = plan.runs.some(({ equals }) => equals.includes(null));
  const remedies = [
    ...(fields ? [`create the index ${JSON.stringify(fields)}`] : []),
    ...(hasNullRun && query.defaults ? ["write the defaults into the values that lack them"] : []),
    "narrow the filter",
    query.conditions ? "read outside a transaction" : "raise `scanMax`",
  ];
  const detail = `the query has read more than ${scanMax} keys; ${remedies.join(", or ")}`;
  return { ...overScanMax, detail, advisedIndex: fields };
}

async function smallestOf(
  access: ScanAccess,
  prefix: string,
  plans: [Plan, ...Plan[]],
): Promise<Plan> {
  let [best, limit] = [plans[0], probedEntriesMax];
  for (const plan of plans.length > 1 ? plans : []) {
    let count = plan.runs.length > probedRunsMax ? limit : 0;
    for (const run of plan.runs) {
      if (count >= limit) break;
      const range = rangeOfRun(prefix, plan, run);
      const asked = { type: "count", range, limit, goneMax: 4_096, onlyKeys: true } as const;
      const part = await access.read(asked, { level: "local" });
      const counted = part.ok && part.answer.type === "count" ? part.answer : null;
      count += counted?.rest === null ? counted.count : limit;
    }
    if (count < limit) [best, limit] = [plan, count];
    if (limit <= 1) break;
  }
  return best;
}
