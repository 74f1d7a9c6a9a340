/**
 * A *log operation* is one operation of a transaction, as a log entry has it. Its domain declares it once, and the core knows
 * it only through that declaration:
 *
 *     request ─json─► operation ─rights, keys─► shard ─forms─► log entry ─run─► result ─result─► stored with the idempotency key
 *
 * A domain adds the types of its operations and results to `Operations` and `OperationResults` (`../commands/transaction.ts`),
 * and lists the declarations in its `operations`:
 *
 *     stamp: {
 *       ...writesKey,
 *       forms: [{ code: 100, fields: { key: codec.key } }],
 *       result: { code: 100, fields: { revision: codec.revision } },
 *       mostBytes: ({ key }) => keySize(key),
 *       run({ op, key }, { rows, revision }) {
 *         rows.put({ key, value: noBytes, contentType: null }, revision);
 *         return { op, revision };
 *       },
 *     }
 *
 * The bytes and the effect of a released operation never change, because every node must apply old entries in the same way. A
 * node stops at a code that it does not know, so a new code needs a log feature (`needsFeature`).
 */

import { must } from "../../base/assert.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { Failed } from "../commands/failed.ts";
import type { KeyRange } from "../commands/key-range.ts";
import type { EncodedOperation, Form } from "../commands/operation-codec.ts";
import type {
  TransactionCommand,
  TransactionCondition,
  TransactionOperation,
  TransactionOperationResult,
} from "../commands/transaction.ts";
import type { RowReader, Rows } from "../rows/rows.ts";
import type { Rules } from "./newest-rules.ts";
import type { TransactionRun } from "./transaction-run.ts";
import type { Feature } from "../features/known-features.ts";
import type { WorkNeeds } from "./declared-needs.ts";

export interface LogOperation<T, Own> extends EncodedOperation<T, Own>, WorkNeeds<T> {
  /** It must depend only on its arguments. If it fails, the transaction changes nothing. */
  readonly run: (operation: T, run: TransactionRun) => TransactionOperationResult | Failed;
  /** The rights that a token needs for it. */
  readonly rights: (operation: T) => Right | readonly Right[];
  /** The keys that choose its shard. A field `range` or `lease` counts too (`server/store/transaction-keys.ts`). */
  readonly keys: (operation: T) => readonly string[];
  /** The keys that the trace of its entry shows. Default: `keys`. */
  readonly tracedKeys?: (operation: T) => readonly string[];
  /** The most bytes that it adds to the data, whatever the rows are (`write-effect.ts`). */
  readonly mostBytes: (operation: T) => number;
  /** The log feature without which an older node would not apply this operation. The store rejects it until that feature is in force. */
  readonly needsFeature?: (operation: T) => NeededFeature | null;
  /** The operation to write while that feature is not in force. Null if it would have another effect on these rows. */
  readonly withoutFeature?: (operation: T, rows: RowReader) => T | null;
  /** It reads `run.wallMs`. Nodes give its transaction that time once this feature is in force. */
  readonly timeOfDaySince?: Feature;
  /** It can fail only before its first change. So it needs no overlay if it is the only write of its transaction. */
  readonly failsEarly?: boolean;
  /** It cannot fail. A transaction needs no overlay if all its operations are of this kind, and pass this test on the rows before it. */
  readonly cannotFail?: (operation: T, rows: Rows) => boolean;
  /** Whether it runs before the other operations. Its result keeps its position. */
  readonly runsFirst?: (run: TransactionRun) => boolean;
  /** Is called if the operation is in `then`, and a condition does not hold. A failure keeps `otherwise` from running. */
  readonly whenSkipped?: (operation: T, rows: Rows, rules: Rules) => Failed | null;
}

export interface NeededFeature {
  readonly feature: Feature;
  /** Begins the message of the rejection, such as `an append above 1 MiB`. */
  readonly subject: string;
}

/** A right on a key, on all keys with a prefix, or on a range. */
export type Right =
  | ({ readonly action: "read" | "write" } & (
      | { readonly key: string }
      | { readonly prefix: string }
      | { readonly range: KeyRange }
    ))
  | "admin";

/** The members of the union `All` that may have this `op`. */
type Named<All, Op> = All extends { readonly op: infer Own }
  ? Op extends Own
    ? All
    : never
  : never;

/** An operation with a result of its own must declare the form of that result. */
type Declared<T, Result> = LogOperation<T, Result> &
  ([Result] extends [never] ? unknown : { readonly result: Form<Result> });

/** A declaration for each member of the union `All`. */
export type LogOperations<All extends TransactionOperation> = {
  readonly [Op in All["op"]]: Declared<Named<All, Op>, Named<TransactionOperationResult, Op>>;
};

/** One side of a transaction, before it runs. */
export interface CheckedWrite {
  readonly rows: Rows;
  readonly rules: Rules;
  readonly conditions: readonly TransactionCondition[];
  readonly operations: readonly TransactionOperation[];
}

/** Lets a domain reject operations on keys that it has a claim on. */
export interface KeyGuard {
  /** Every write of a key calls it. If false, no operation on the key is rejected. */
  readonly covers: (key: string) => boolean;
  readonly rejectionOf: (operation: TransactionOperation, write: CheckedWrite) => Failed | null;
  /** Whether a deletion of the range would delete data of the domain that is no key. */
  readonly hasAddressesIn: (rows: RowReader, range: KeyRange) => boolean;
}

/** What a domain adds to whole transactions, whichever domains their operations belong to. */
export interface TransactionRule {
  /** The rights that a token needs besides those for each condition and each operation. */
  readonly rights?: (transaction: TransactionCommand) => readonly Right[];
  /** Runs an operation in place of its declaration, or returns null. It is not asked for plain puts and deletes. */
  readonly runInstead?: (
    operation: TransactionOperation,
    run: TransactionRun,
  ) => TransactionOperationResult | Failed | null;
  /** Is called after these operations have changed the rows. */
  readonly afterwards?: (rows: Rows, operations: readonly TransactionOperation[]) => void;
}

export interface DeclaresOperations {
  readonly operations?: Partial<LogOperations<TransactionOperation>>;
  readonly transactionRule?: TransactionRule;
  readonly keyGuard?: KeyGuard;
}

export type AnyLogOperation = LogOperation<TransactionOperation, TransactionOperationResult>;

/** The declarations by name, in the order of the domains. */
export const logOperations = domainTable(
  (domains: readonly DeclaresOperations[]): ReadonlyMap<string, AnyLogOperation> =>
    new Map(
      domains.flatMap(
        ({ operations = {} }) => Object.entries(operations) as [string, AnyLogOperation][],
      ),
    ),
);

export const declarationOf = ({ op }: Pick<TransactionOperation, "op">): AnyLogOperation =>
  must(logOperations().get(op), "a domain declares each operation");

export const transactionRules = domainTable((domains: readonly DeclaresOperations[]) =>
  domains.flatMap(({ transactionRule }) => transactionRule ?? []),
);

export const keyGuards = domainTable((domains: readonly DeclaresOperations[]) =>
  domains.flatMap(({ keyGuard }) => keyGuard ?? []),
);

export function isGuarded(key: string): boolean {
  for (const { covers } of keyGuards()) if (covers(key)) return true;
  return false;
}

// ------------------------------------------------------------------ common parts of declarations

interface Keyed {
  readonly key: string;
}

const onKey = (action: "read" | "write") => ({
  rights: ({ key }: Keyed): Right => ({ action, key }),
  keys: ({ key }: Keyed): string[] => [key],
});

export const readsKey = onKey("read");
export const writesKey = onKey("write");

/** For an operation that names no key, and that only a node or an administrator writes. */
export const administers = { rights: (): Right => "admin", keys: (): string[] => [] };

export const addsNothing = (): number => 0;
