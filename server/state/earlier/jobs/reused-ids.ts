/** Chooses the id of a job with `idUntil` among jobs that are keys, by the rules of `server/domains/jobs/state/reused-ids.ts`. */

import { dueKey, jobValueKey, partsOfToken } from "../../../domains/jobs/state/job-rows.ts";
import { recordKeyOf, tokenInRecord } from "../../../domains/jobs/state/job-record.ts";
import { hasBegun } from "../../../domains/jobs/state/job-state.ts";
import {
  firstIdIn,
  idAfter,
  isReused,
  rangesOfStem,
} from "../../../domains/jobs/state/reused-ids.ts";
import type { RowReader } from "../../rows/rows.ts";
import type { KeyedRules } from "./keyed-rules.ts";
import type { PutJobOperation } from "../../../domains/jobs/state/job-operations.ts";

/** The token with which a job is added. If another job holds the id, the token has the id in the keys of that job, so `putJob` adds nothing. */
export function tokenToAdd(
  rows: RowReader,
  { queue, token, state }: PutJobOperation,
  rules: KeyedRules,
): string {
  const id = partsOfToken(token)?.id ?? "";
  if (!isReused(id, state)) return token;
  const [newest] = rangesOfStem(queue, id)
    .flatMap((range) => firstIdIn(rows, range) ?? [])
    .sort();
  if (newest === undefined) return token;
  const isHeld = holdsId(rows, { queue, id: newest, rules });
  return token.slice(0, -id.length) + (isHeld ? newest : idAfter(newest, id));
}

function holdsId(
  rows: RowReader,
  { queue, id, rules }: { queue: string; id: string; rules: KeyedRules },
): boolean {
  if (rows.revisions(jobValueKey(queue, id)) === null) return false;
  if (id.endsWith("e")) return true;
  const indexed = rows.get(recordKeyOf(queue, id));
  const state = indexed && rows.get(dueKey(queue, tokenInRecord(indexed)));
  // The index lacks a job that the running transaction has added.
  if (state === null) return true;
  return !hasBegun(rules.stateIn(state.value));
}
