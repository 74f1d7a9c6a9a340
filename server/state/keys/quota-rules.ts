/**
 * What a domain tells a leader that is short of space, and must decide whether to accept a write (`write-effect.ts`).
 *
 * Most domains declare nothing: a write that makes the data larger is rejected, and one that makes it smaller is accepted. But work
 * that frees space often stores a little first. So a domain may give such a write a better *purpose*. The leader asks in this order:
 *
 *   1. `ofOperations`    for every write
 *   2. `ofGrowth`        if the rows grow
 *   3. `ofReplacement`   if they do not grow, and the write frees no space either
 *
 * Each returns null to leave the write to other domains, and then to the core. Nothing here is replicated, so versions may differ in it.
 */

import { domainTable } from "../../base/domain-tables.ts";
import type { Index } from "../../raft/entry.ts";
import type { Row } from "../commands/row.ts";
import type { TransactionOperation } from "../commands/transaction.ts";
import type { Overlay, RowReader, Rows } from "../rows/rows.ts";
import type { Rules } from "./newest-rules.ts";

/**
 * - `frees`: it makes the data smaller, or removes rows and stores little besides its idempotency key.
 * - `dismantles`: it marks data for its deletion, or is a slice in the removal of such data.
 * - `upkeep`: it is a slice of other work that ends with less data. It moves or renews something, or sets an expiry.
 * - `neutral`: it adds no data of the user. It takes a lock, deletes a missing key, or has a condition that does not hold.
 * - `overwrites`: it replaces values by others of equal size.
 * - `adds`: it makes the data larger.
 */
export type WritePurpose = "frees" | "dismantles" | "upkeep" | "neutral" | "overwrites" | "adds";

/** A write of upkeep adds at most this many bytes of rows. */
export const upkeepBytesMax = 16 << 10;

export interface ChangedRows {
  /** The rows with a new value, except for stored results. */
  readonly written: readonly Row[];
  readonly createdKeys: readonly string[];
  readonly removedKeys: readonly string[];
}

/** A write after its trial on an overlay. */
export interface TriedWrite extends ChangedRows {
  /** The rows before the write. */
  readonly rows: RowReader;
  /** The operations that have run. */
  readonly done: readonly TransactionOperation[];
  readonly conditionKeys: readonly string[];
  /** The bytes by which the rows grow. It is exact only above 0. */
  readonly rowGrowth: number;
}

export type SizedRow = Pick<Row, "key" | "value" | "contentType">;

/** Stands for the layer of a domain in a trial. It must not change the rows below it. */
export interface TrialLayer extends Rows {
  /** Adds the changes that the layer has collected to the overlay, as rows. */
  finish?(overlay: Overlay, revision: Index): void;
}

export interface QuotaRules {
  /** If several domains name a purpose, the first in the list decides. */
  readonly ofOperations?: (write: TriedWrite) => WritePurpose | null;
  readonly ofGrowth?: (write: TriedWrite) => WritePurpose | null;
  /** If several domains name a purpose, `dismantles` decides. */
  readonly ofReplacement?: (write: TriedWrite) => "dismantles" | "upkeep" | null;
  /** Whether the operations choose their rows when they are applied, and store little besides the rows that they replace. */
  readonly exchangesRows?: (done: readonly TransactionOperation[]) => boolean;
  /** A write that stores only locks adds no data. */
  readonly isLock?: (row: Row) => boolean;
  /** Whether a new row is a stored result, which counts like an idempotency key. */
  readonly isStoredResult?: (row: Row) => boolean;
  /** The bytes with which a row counts besides its key. Null: the size of its value and its content type. */
  readonly contentBytes?: (row: SizedRow) => number | null;
  /** The growth of the rows that the domain derives from these changes. */
  readonly derivedBytes?: (rows: RowReader, changes: ChangedRows) => number;
  /** The bytes that the slices of the domain remove when space is short (`SliceKind.isOnlyForSpace`). They cause no rejection at a quota. The count may stop at `enough`. */
  readonly sheddableBytes?: (rows: RowReader, enough: number) => number;
  readonly trialLayer?: (rows: Rows, rules: Rules) => TrialLayer;
}

export interface DeclaresQuota {
  readonly quota?: QuotaRules;
}

export const quotaRules: () => readonly QuotaRules[] = domainTable(
  (domains: readonly DeclaresQuota[]) => domains.flatMap(({ quota }) => quota ?? []),
);

/** The first answer that is not null, in the order of the domains. */
export function firstOfDomains<T>(ask: (rules: QuotaRules) => T | null | undefined): T | null {
  for (const rules of quotaRules()) {
    const answer = ask(rules) ?? null;
    if (answer !== null) return answer;
  }
  return null;
}
