/**
 * What a domain declares about the rows of its work: `WorkNeeds` in each operation or command, and `DomainNeeds`. All of it is optional.
 *
 * - The *names* of an operation are the keys that it finds missing after their deadline (`named-keys.ts`). Results depend on them.
 * - All other members are hints for the prefetch (`../needs.ts`), and no result depends on them. Work without a hint is rehearsed.
 */

import { must } from "../../base/assert.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { Command, ExpireCommand } from "../commands/command.ts";
import type { TransactionCondition, TransactionOperation } from "../commands/transaction.ts";
import type { KeyNeed, Need, RangeNeed, Stages } from "../port/prefetch.ts";
import type { RowReader } from "../rows/rows.ts";

export interface DeclaresNeeds {
  readonly needs?: DomainNeeds;
}

export interface DomainNeeds {
  /** Adds the rows that the domain keeps behind a listed key, in a listed range, or for the sweep of deadlines. */
  readonly behindKey?: (need: KeyNeed, list: NeedList) => void;
  readonly behindRange?: (need: RangeNeed, list: NeedList) => void;
  readonly behindSweep?: Need;
  /** Returns the needs of an entry for keys, together with the rows that the domain's layer adds to each change. */
  readonly inEntry?: (needs: Need[], state: StateReader) => Need[];
  /** Like `inEntry`, for the leader's trial of a write. */
  readonly inTrial?: (needs: Need[], state: StateReader) => Need[];
  /** The further names of a write that stores this value. */
  readonly namesOfValue?: (rows: RowReader, key: string, value: Uint8Array) => readonly string[];
}

/** An operation of a transaction, or a command that contains none. */
export type Work =
  | TransactionOperation
  | Exclude<
      Command,
      { readonly op: "put" | "delete" | "expire" | "transaction" | "batch" | "once" }
    >;

export interface WorkNeeds<Each> {
  /** The keys are also fetched, as soon as the entry is in the log. Default: the `keys` of an operation. */
  readonly names?: (work: Each, names: Names) => void;
  /** Lists the other rows. Default: a rehearsal when the entry is the next one. */
  readonly others?: (work: Each, list: NeedList) => void;
}

export interface StateReader {
  readRows<T>(read: (rows: RowReader) => T): T;
}

export interface Names {
  /** The log time of the entry. */
  readonly timeMs: number;
  key(key: string, use: KeyNeed["use"]): void;
}

/** Collects the needs of one command or one query. */
export interface NeedList extends Names {
  add(need: Need): void;
  /** Asks for a rehearsal of the whole command or query. The arguments are as in `StagesNeed`. Counts add up. */
  rehearse(rowCount: number, isEarly: boolean): void;
  /** That rehearsal, for a need that first checks whether it is necessary. */
  rehearsal(rows: RowReader, keysMax: number): Stages;
}

/** The `names` of work whose keys have no deadline, or the `others` of work that reads only its names. */
export function noRows(): void {}

interface DeclaredWork extends WorkNeeds<Work> {
  readonly keys?: (work: Work) => readonly string[];
}

interface DeclaresWork extends DeclaresNeeds {
  readonly operations?: Readonly<Record<string, DeclaredWork>>;
  readonly commands?: readonly (DeclaredWork & { readonly op: string })[];
}

/** All results have the same members, so that a call of one stays quick. */
const withDefaults = ({ keys, names, others }: DeclaredWork): Required<WorkNeeds<Work>> => ({
  names: names ?? ((work, list) => keys?.(work).forEach((key) => list.key(key, "read"))),
  others: others ?? ((_, list) => list.rehearse(1, false)),
});

function tableOf(domains: readonly DeclaresWork[]) {
  const all = domains.flatMap(({ needs }) => needs ?? []);
  const listOf = <Name extends keyof DomainNeeds>(name: Name) =>
    all.map((needs) => needs[name]).filter((each) => each !== undefined);
  const works = domains.flatMap(({ operations = {}, commands = [] }) => [
    ...Object.entries(operations),
    ...commands.map((each) => [each.op, each] as const),
  ]);
  return {
    works: new Map(works.map(([op, declared]) => [op, withDefaults(declared)])),
    behindKey: listOf("behindKey"),
    behindRange: listOf("behindRange"),
    behindSweep: listOf("behindSweep"),
    inEntry: listOf("inEntry"),
    inTrial: listOf("inTrial"),
    namesOfValue: listOf("namesOfValue"),
  };
}

export const declaredNeeds = domainTable(tableOf);

export const needsOfWork = ({ op }: Work): Required<WorkNeeds<Work>> =>
  must(declaredNeeds().works.get(op), "a domain declares each operation and command");

export interface PartVisitor {
  condition(condition: TransactionCondition): void;
  work(work: Work): void;
  expire(command: ExpireCommand): void;
}

/** Visits the conditions and both sides of each transaction. */
export function visitParts(command: Command, visitor: PartVisitor): void {
  if (command.op === "once") visitParts(command.command, visitor);
  else if (command.op === "batch")
    for (const each of command.transactions) visitParts(each, visitor);
  else if (command.op === "expire") visitor.expire(command);
  else if (command.op !== "transaction") visitor.work(command);
  else {
    for (const condition of command.conditions) visitor.condition(condition);
    for (const operation of command.then) visitor.work(operation);
    for (const operation of command.otherwise) visitor.work(operation);
  }
}
