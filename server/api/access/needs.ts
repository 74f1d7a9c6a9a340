/**
 * One row for each method: the right that it needs, and what it does. The types make the tables complete: a method that
 * is missing here does not compile. The operations of transactions declare their own rights.
 */

import type {
  TransactionCondition,
  TransactionOperation,
  TransactionCommand,
} from "../../state/commands/transaction.ts";
import { ownerOfRow, ownersOfPrefix } from "../../state/rows/row-kinds.ts";
import { archiveElections } from "../../store/archive.ts";
import type { ClusterPort } from "../../store/cluster.ts";
import { rangeOf, type RowSelection } from "../../store/options.ts";
import type { KeyspacePort } from "../../store/keyspaces.ts";
import type { QueueName, SessionLists, SessionPort } from "../../store/sessions.ts";
import type { Store } from "../../store/store.ts";
import type { TokenPort } from "../../store/tokens.ts";
import type { OperationsPort } from "./client-port.ts";
import type { KeyAction, Need } from "./rights.ts";
import { declarationOf, transactionRules, type Right } from "../../state/keys/log-operation.ts";

type Method = (...given: never[]) => Promise<unknown>;

/** The names of the methods of `Port`, without its other properties. */
export type MethodName<Port> = {
  [Name in keyof Port]: Port[Name] extends Method ? Name : never;
}[keyof Port];

/**
 * A call may wait for a revision or for a leader, and meanwhile the caller can lose its access. The effect says what
 * happens then:
 *
 * - `read`: the access is checked again before the answer is shown.
 * - `write`: the answer says what has happened, so nothing may take its place.
 * - `readOrWrite`: a call is a write if its needs allow a change, and otherwise a read.
 * - `stream`: what follows the answer ends with the access (`ending.ts`).
 */
type Effect = "read" | "write" | "readOrWrite" | "stream";

export interface MethodNeeds<Given extends readonly unknown[] = unknown[]> {
  readonly effect: Effect;
  /** Returns the rights that a call with these arguments requires. */
  readonly needs: (...given: Given) => Need | readonly Need[];
  /** For a listing: whether the call returns values. The audit log then has a line with the range that the call needs. */
  readonly listsValues?: (...given: Given) => boolean;
  /** The write reads the newest state itself if this node may lack a change of the tokens. So the gate does not wait for that. */
  readonly catchesUp?: boolean;
}

/** It maps the keys of `Port` itself, so an editor leads from a method to its row, and from a row to its method. */
export type NeedsOf<Port> = {
  readonly [Name in keyof Port as Port[Name] extends Method ? Name : never]: MethodNeeds<
    Port[Name] extends (...given: infer Given) => unknown ? Given : never
  >;
};

const row =
  (effect: Effect) =>
  <Needs>(needs: Needs) => ({ effect, needs });

const [reads, writes, streams] = [row("read"), row("write"), row("stream")];

/** A hidden row needs the right on the key that owns it. */
export const onKey =
  (action: KeyAction) =>
  (key: string): Need => ({ kind: "key", action, key: ownerOfRow(key) ?? key });

export const onRange =
  (action: KeyAction) =>
  (selection: RowSelection): Need => {
    const owners = ownersOfPrefix(selection.prefix ?? "");
    if (owners !== null && "key" in owners) return onKey(action)(owners.key);
    return { kind: "range", action, range: rangeOf(owners ?? selection) };
  };

export const one = (kind: "anyWrite" | "monitor" | "backup" | "admin" | "nothing") => (): Need => ({
  kind,
});

/** To read every key. */
export const everyKey = onRange("read")({ prefix: "" });

export const clusterNeeds: NeedsOf<ClusterPort> = {
  members: reads(one("monitor")),
  changeMembers: writes(one("admin")),
  transferLeadership: writes(one("admin")),
  compact: writes(one("admin")),
};

export const storeNeeds: NeedsOf<Store> = {
  ...clusterNeeds,
  put: writes(onKey("write")),
  get: reads(onKey("read")),
  getMany: reads((keys) => keys.map(onKey("read"))),
  delete: writes(onKey("write")),
  list: { ...reads(onRange("read")), listsValues: ({ keysOnly }) => keysOnly !== true },
  count: reads(onRange("read")),
  history: reads(onKey("read")),
  atomic: writes(({ key }) => onKey("write")(key)),
  transact: { effect: "readOrWrite", needs: needsOfTransaction },
  // Also if they only read, they are an entry in the log.
  transactEach: writes((transactions) => [
    { kind: "anyWrite" },
    ...transactions.flatMap(needsOfTransaction),
  ]),
  queryEach: reads((transactions) => transactions.flatMap(needsOfTransaction)),
  deleteRange: writes(onRange("write")),
  watch: streams((options) =>
    options.key === undefined ? onRange("watch")(options) : onKey("watch")(options.key),
  ),
  // The trace names the keys of any write.
  trace: reads(() => everyKey),
  // Clients find the other nodes by it. It says nothing about keys.
  status: reads(one("nothing")),
};

function onQueue({ kind, name }: QueueName): Need {
  const isReport = kind === "election" && name.startsWith(archiveElections);
  return { kind: "key", action: "write", key: name, isReport };
}

/** A lease belongs to the name of the token that made it (`owned-sessions.ts`). */
export const sessionNeeds: NeedsOf<SessionPort> = {
  grantLease: writes(one("anyWrite")),
  keepLeaseAlive: writes(one("anyWrite")),
  lease: reads(one("anyWrite")),
  revokeLease: writes(one("anyWrite")),
  // A report has a lease of its own, because another lease may have keys.
  enter: writes((queue, { lease }) =>
    lease === null ? onQueue(queue) : onKey("write")(queue.name),
  ),
  leave: writes(onQueue),
  proclaim: writes((name) => onQueue({ kind: "election", name })),
  lockHolder: reads(onKey("read")),
  leader: reads(onKey("read")),
  watchLeaders: streams(onKey("watch")),
};

export const listNeeds: NeedsOf<SessionLists> = {
  queues: reads((_kind, { prefix }) => onRange("read")({ prefix })),
  // Leases of all owners are in one list.
  leases: reads(one("admin")),
};

export const tokenNeeds: NeedsOf<TokenPort> = {
  create: writes(one("admin")),
  list: reads(one("admin")),
  self: reads(one("nothing")),
  revoke: writes(one("admin")),
};

export const keyspaceNeeds: NeedsOf<KeyspacePort> = {
  // A token sees only the keyspaces that concern it (`keyspacesFor` in `gate.ts`).
  list: reads(one("nothing")),
  show: reads(one("monitor")),
  overview: reads(one("monitor")),
  create: writes(one("admin")),
  set: writes(one("admin")),
  remove: writes(one("admin")),
  rebalance: writes(one("admin")),
  drain: writes(one("admin")),
  moves: reads(one("monitor")),
  cancelMoves: writes(one("admin")),
  health: reads(one("monitor")),
  repair: reads(one("monitor")),
  setRepair: writes(one("admin")),
  setMaintenance: writes(one("admin")),
};

export const operationsNeeds: NeedsOf<OperationsPort> = {
  metrics: reads(one("monitor")),
  nodes: reads(one("monitor")),
  backup: streams(one("backup")),
  uploadBackup: writes(one("admin")),
  restoreKeyspace: writes(one("admin")),
  // Only some tokens see all of it (`sourceFor` in `gate.ts`).
  source: reads(one("nothing")),
  // The log shows every key, with its history.
  follow: streams(() => everyKey),
  // A standby has no other right. The report changes no key.
  reportStandby: writes(() => everyKey),
  followers: reads(one("monitor")),
  changeFollower: writes(one("admin")),
  standby: reads(one("monitor")),
  changeStandby: writes(one("admin")),
  promote: writes(one("admin")),
};

/** Both sides are checked, because the token must not learn from a refusal which of them would run. */
function needsOfTransaction(transaction: TransactionCommand): Need | readonly Need[] {
  const { conditions, then, otherwise } = transaction;
  const all = [
    ...conditions.map(needOfCondition),
    ...transactionRules().flatMap((rule) => rule.rights?.(transaction).map(needOfRight) ?? []),
    ...[...then, ...otherwise].flatMap(needsOfOperation),
  ];
  // Also without keys, a transaction is an entry in the log.
  return all.length === 0 ? { kind: "anyWrite" } : all;
}

function needOfCondition(condition: TransactionCondition): Need {
  const { kind, key } = condition;
  if (kind === "unchanged") return { kind: "range", action: "read", range: condition.list.range };
  // The name of the queue follows its kind, such as `lock/deploy`.
  return onKey("read")(kind === "holder" ? key.slice(key.indexOf("/") + 1) : key);
}

function needOfRight(right: Right): Need {
  if (right === "admin") return { kind: "admin" };
  const { action } = right;
  if ("key" in right) return onKey(action)(right.key);
  return "range" in right ? { kind: "range", action, range: right.range } : onRange(action)(right);
}

export function needsOfOperation(operation: TransactionOperation): Need | readonly Need[] {
  const rights = declarationOf(operation).rights(operation);
  return typeof rights === "object" && "length" in rights
    ? rights.map(needOfRight)
    : needOfRight(rights);
}
