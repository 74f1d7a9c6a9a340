/** Runs a query on one replica: chooses a plan (`plan.ts`), and scans it (`scan.ts`). */

import { queryLimits, UnknownDefault } from "../../../../client/wire/query.ts";
import { must } from "../../../base/assert.ts";
import { conflict, type Failure, type Result } from "../../../store/failure.ts";
import type { FieldIndex } from "../state/index-list.ts";
import {
  advisedIndex,
  fieldsUsedBy,
  planOfKeys,
  plansOf,
  type Plan,
  type PrefixQuery,
} from "./plan.ts";
import { rangeOfRun } from "./run-range.ts";
import {
  overScanMax,
  replacedState,
  scan,
  tooManyGaps,
  unknowable,
  type ScanAccess,
  type ScanOptions,
  type Scanned,
} from "./scan.ts";
import { mayStray } from "./strays.ts";
import { formsOfField, typesOfField, type TypeAudit, type TypeAudits } from "./type-audits.ts";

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
  /** Without them, no plan narrows or sorts by a field with `storedTypes`. */
  readonly audits?: TypeAudits | undefined;
}

export async function findMatches(
  access: ScanAccess,
  query: PrefixQuery,
  options: FindOptions,
): Promise<Result<Found> | AdvisedFailure> {
  for (const field of query.audit ?? []) {
    const failure = await auditOf(field, query, options);
    if (failure !== null) return failure;
  }
  const asked = query.scanMax ?? queryLimits.scanned;
  const scanMax = query.conditions
    ? Math.min(asked, queryLimits.scannedInTransaction)
    : // A list of keys has a run for each, and only a single run can end early.
      Math.max(asked, query.mayEndEarly ? queryLimits.listValues : 0);
  const best = await scanOfBestPlan(access, query, { ...options, scanMax });
  let { plan, found } = best;
  if (found === overScanMax && query.mayEndEarly === true) {
    plan = planOfKeys(query);
    found = await scan(access, query, plan, { ...options, scanMax });
  }
  if (found === overScanMax)
    return best.olderValue ?? tooManyKeys(query, plan, { ...options, scanMax });
  if (!found.ok) return found;
  if (found.revision < options.minRevision) return replacedState;
  const advised = found.scanned > adviceKeysMin ? missingIndex(query, plan, options) : undefined;
  return { ...found, index: plan.index, advisedIndex: advised };
}

/** Null if each key stores the field as the query sees it. */
async function auditOf(field: string, query: PrefixQuery, { indexes, audits }: FindOptions) {
  const name = JSON.stringify(field);
  const index = indexes.find(({ fields }) => fields.includes(field));
  if (index === undefined || audits === undefined)
    return conflict(`no ready index has the field ${name}; create such an index`, "audit");
  for (;;) {
    const opened = audits.of(index, field, formsOfField(field, query));
    if (!opened.ok) return opened;
    const { audit } = opened;
    const failure = await audit.read();
    if (failure !== null || audit.isClean) return failure;
    if (audit.found === undefined) continue;
    const detail = `the value of ${JSON.stringify(audit.found)} stores the field ${name} otherwise than the query sees it; write the value again`;
    return conflict(detail, "audit");
  }
}

type Options = FindOptions & ScanOptions;

interface Attempt {
  readonly plan: Plan;
  readonly found: Result<Scanned>;
  /** Names a value that has kept the query from a better plan. */
  readonly olderValue: Failure | undefined;
}

/** Plans again without each field whose older values the plan could miss. A query that is short without an audit does not wait for a long one. */
async function scanOfBestPlan(
  access: ScanAccess,
  query: PrefixQuery,
  options: Options,
): Promise<Attempt> {
  const { indexes } = options;
  const isTyped = (field: string): boolean => typesOfField(field, query) !== undefined;
  // No condition could tell that old code has stored another type since the audit.
  const audits = query.conditions === true ? undefined : options.audits;
  const unsure = audits ? [] : indexes.flatMap(({ fields }) => fields.filter(isTyped));
  let olderValue: Failure | undefined;
  for (;;) {
    const plan = await smallestOf(access, query.prefix, plansOf(indexes, { ...query, unsure }));
    const used = fieldsUsedBy(plan);
    const needed: TypeAudit[] = [];
    for (const field of used.filter(isTyped)) {
      const opened = must(audits, "a plan uses no unsure field").of(
        plan.index as FieldIndex,
        field,
        { storedTypes: typesOfField(field, query) },
      );
      if (!opened.ok) return { plan, found: opened, olderValue };
      needed.push(opened.audit);
    }
    // The scan must begin in the turn in which the audits are clean.
    const open = needed.find(({ isClean }) => !isClean);
    if (open === undefined) {
      const found = await scan(access, query, plan, options);
      if (found !== tooManyGaps) return { plan, found, olderValue };
      unsure.push(...used.filter((field) => mayStray(field, query)));
      continue;
    }
    if (await open.isLong()) {
      const scanMax = Math.min(options.scanMax, adviceKeysMin);
      const meanwhile = await scanOfBestPlan(access, query, {
        ...options,
        audits: undefined,
        scanMax,
      });
      if (meanwhile.found !== overScanMax) return meanwhile;
    }
    const failure = await open.read();
    if (failure !== null) return { plan, found: failure, olderValue };
    if (open.found === undefined) continue;
    unsure.push(open.field);
    olderValue ??= unknowable(open.found, new UnknownDefault(open.field, "storedTypes"));
  }
}

/** An index that exists may be of no use because of older values. */
function missingIndex(query: PrefixQuery, plan: Plan, { indexes }: FindOptions) {
  const advised = advisedIndex(query, plan);
  return indexes.some(({ fields }) => fields.join() === advised?.join()) ? undefined : advised;
}

function tooManyKeys(query: PrefixQuery, plan: Plan, options: Options): AdvisedFailure {
  const fields = missingIndex(query, plan, options);
  const hasNullRun = plan.runs.some(({ equals }) => equals.includes(null));
  const used = fieldsUsedBy(plan);
  const unsure = [
    ...new Set([...options.indexes.flatMap((each) => each.fields), ...(fields ?? [])]),
  ].filter(
    (field) => !used.includes(field) && (typesOfField(field, query) || mayStray(field, query)),
  );
  const declaration = `let the transaction use an index of converted fields: call migrateAll(${JSON.stringify(unsure)}), and then declare them in json(schema, { finalFields })`;
  const remedies = [
    ...(fields ? [`create the index ${JSON.stringify(fields)}`] : []),
    ...(query.conditions && unsure.length > 0 ? [declaration] : []),
    ...(hasNullRun && query.defaults ? ["write the defaults into the values that lack them"] : []),
    "narrow the filter",
    query.conditions ? "read outside a transaction" : "raise `scanMax`",
  ];
  const detail = `the query has read more than ${options.scanMax} keys; ${remedies.join(", or ")}`;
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
