/**
 * The right that each method needs. The types make the tables complete: a method, an operation or a condition that is
 * missing here does not compile.
 */

import type {
  TransactionCondition,
  TransactionOperation,
  TransactionCommand,
} from "../../state/commands/transaction.ts";
import type { ClusterPort } from "../../store/cluster.ts";
import { rangeOf, type RowSelection } from "../../store/options.ts";
import type { DenoPort } from "../../store/deno.ts";
import type { ObjectPort } from "../../store/objects.ts";
import type { SeriesPort } from "../../store/series.ts";
import type { SessionLists, SessionPort } from "../../store/sessions.ts";
import type { Store } from "../../store/store.ts";
import type { TokenPort } from "../../store/tokens.ts";
import type { OperationsPort } from "./client-port.ts";
import type { KeyAction, Need } from "./rights.ts";

type Method = (...given: never[]) => Promise<unknown>;

/** The names of the methods of `Port`, without its other properties. */
export type MethodName<Port> = {
  [Name in keyof Port]: Port[Name] extends Method ? Name : never;
}[keyof Port];

/** For each method of `Port`, a function from its arguments to what it needs. */
export type NeedsOf<Port> = {
  readonly [Name in MethodName<Port>]: (
    ...given: Port[Name] extends (...given: infer Given) => unknown ? Given : never
  ) => Need | readonly Need[];
};

const onKey =
  (action: KeyAction) =>
  (key: string): Need => ({ kind: "key", action, key });

const onRange =
  (action: KeyAction) =>
  (selection: RowSelection): Need => ({ kind: "range", action, range: rangeOf(selection) });

const one = (kind: "anyWrite" | "monitor" | "admin" | "nothing") => (): Need => ({ kind });

/** To read every key. */
export const everyKey = onRange("read")({ prefix: "" });

export const clusterNeeds: NeedsOf<ClusterPort> = {
  members: one("monitor"),
  changeMembers: one("admin"),
  transferLeadership: one("admin"),
  compact: one("admin"),
};

export const storeNeeds: NeedsOf<Store> = {
  ...clusterNeeds,
  put: onKey("write"),
  get: onKey("read"),
  getMany: (keys) => keys.map(onKey("read")),
  delete: onKey("write"),
  list: onRange("read"),
  count: onRange("read"),
  atomic: ({ key }) => onKey("write")(key),
  transact: needsOfTransaction,
  deleteRange: onRange("write"),
  watch: (options) =>
    options.key === undefined ? onRange("watch")(options) : onKey("watch")(options.key),
  // The trace names the keys of any write.
  trace: () => everyKey,
  // Clients find the other nodes by it. It says nothing about keys.
  status: one("nothing"),
};

/** A lease belongs to the name of the token that made it (`owned-sessions.ts`). */
export const sessionNeeds: NeedsOf<SessionPort> = {
  grantLease: one("anyWrite"),
  keepLeaseAlive: one("anyWrite"),
  lease: one("anyWrite"),
  revokeLease: one("anyWrite"),
  enter: ({ name }) => onKey("write")(name),
  leave: ({ name }) => onKey("write")(name),
  proclaim: onKey("write"),
  lockHolder: onKey("read"),
  leader: onKey("read"),
  watchLeaders: onKey("watch"),
};

export const listNeeds: NeedsOf<SessionLists> = {
  queues: (_kind, { prefix }) => onRange("read")({ prefix }),
  // Leases of all owners are in one list.
  leases: one("admin"),
};

export const tokenNeeds: NeedsOf<TokenPort> = {
  create: one("admin"),
  list: one("admin"),
  self: one("nothing"),
  revoke: one("admin"),
};

export const operationsNeeds: NeedsOf<OperationsPort> = {
  metrics: one("monitor"),
  nodes: one("monitor"),
  backup: one("admin"),
  // Only some tokens see all of it (`source-view.ts`).
  source: one("nothing"),
  // The log shows every key, with its history.
  follow: () => everyKey,
  followers: one("monitor"),
  changeFollower: one("admin"),
  standby: one("monitor"),
  changeStandby: one("admin"),
  promote: one("admin"),
};

/** The name of a series counts as a key. */
export const seriesNeeds: NeedsOf<SeriesPort> = {
  add: (values) => [...new Set(values.map(({ name }) => name))].map(onKey("write")),
  read: ({ names, prefix = "" }) => names?.map(onKey("read")) ?? onRange("read")({ prefix }),
  names: onRange("read"),
  remove: (selection) =>
    "name" in selection ? onKey("write")(selection.name) : onRange("write")(selection),
  // They say nothing about series.
  levels: one("nothing"),
  lengthen: one("admin"),
};

/** A method may write all keys of its object. */
export const objectNeeds: NeedsOf<ObjectPort> = {
  call: ({ kind, id }) => [
    onKey("write")(`${kind}/${id}`),
    onRange("write")({ prefix: `${kind}/${id}/` }),
  ],
};

/** The rows of a database count as keys below `deno/NAME/`, and those of the unnamed one as keys below `deno//`. */
const onDatabase =
  (action: KeyAction) =>
  (database: string): Need =>
    onRange(action)({ prefix: `deno/${database}/` });

export const denoNeeds: NeedsOf<DenoPort> = {
  write: onDatabase("write"),
  read: onDatabase("read"),
  watch: onDatabase("watch"),
};

/** Both sides are checked, because the token must not learn from a refusal which of them would run. */
function needsOfTransaction({
  conditions,
  then,
  otherwise,
}: TransactionCommand): Need | readonly Need[] {
  const all = [...conditions.map(needOfCondition), ...[...then, ...otherwise].map(needOfOperation)];
  // Also without keys, a transaction is an entry in the log.
  return all.length === 0 ? { kind: "anyWrite" } : all;
}

function needOfCondition({ kind, key }: TransactionCondition): Need {
  // The name of the queue follows its kind, such as `lock/deploy`.
  return onKey("read")(kind === "holder" ? key.slice(key.indexOf("/") + 1) : key);
}

const operationNeeds: {
  readonly [Name in TransactionOperation["op"]]: (
    operation: Extract<TransactionOperation, { readonly op: Name }>,
  ) => Need;
} = {
  put: ({ key }) => onKey("write")(key),
  touch: ({ key }) => onKey("write")(key),
  delete: ({ key }) => onKey("write")(key),
  getdel: ({ key }) => onKey("write")(key),
  incr: ({ key }) => onKey("write")(key),
  max: ({ key }) => onKey("write")(key),
  min: ({ key }) => onKey("write")(key),
  append: ({ key }) => onKey("write")(key),
  get: ({ key }) => onKey("read")(key),
  revision: ({ key }) => onKey("read")(key),
  range: ({ range }) => ({ kind: "range", action: "read", range }),
  deleteRange: ({ range }) => ({ kind: "range", action: "write", range }),
  // Requests cannot contain these. `SessionPort` makes them, and has needs of its own.
  leaseGrant: one("admin"),
  leaseRenew: one("admin"),
  leaseRevoke: one("admin"),
  join: one("admin"),
  leave: one("admin"),
  setValue: one("admin"),
};

export const needOfOperation = (operation: TransactionOperation): Need =>
  (operationNeeds[operation.op] as (given: TransactionOperation) => Need)(operation);
