/**
 * Which methods show something. They may wait for a revision or for a leader, and meanwhile the caller can lose its access.
 * So it is checked again before the answer is shown. The types make the table complete: a method that is missing here does
 * not compile.
 */

import type { DenoPort } from "../../store/deno.ts";
import type { ObjectPort } from "../../store/objects.ts";
import type { SeriesPort } from "../../store/series.ts";
import type { SessionLists, SessionPort } from "../../store/sessions.ts";
import type { Store } from "../../store/store.ts";
import type { TokenPort } from "../../store/tokens.ts";
import type { OperationsPort } from "./client-port.ts";
import type { MethodName } from "./needs.ts";
import type { Need } from "./rights.ts";

type AnyName =
  | MethodName<Store>
  | MethodName<SessionPort>
  | MethodName<SessionLists>
  | MethodName<TokenPort>
  | MethodName<SeriesPort>
  | MethodName<ObjectPort>
  | MethodName<DenoPort>
  | MethodName<OperationsPort>;

/**
 * - `write`: the answer says what has happened, so nothing may take its place.
 * - `stream`: what follows the answer ends with the access (`ending.ts`).
 */
type Effect = "read" | "write" | "stream";

const effects: Readonly<Record<AnyName, Effect>> = {
  get: "read",
  getMany: "read",
  list: "read",
  count: "read",
  trace: "read",
  status: "read",
  members: "read",
  put: "write",
  delete: "write",
  atomic: "write",
  transact: "write",
  deleteRange: "write",
  watch: "stream",
  changeMembers: "write",
  transferLeadership: "write",
  compact: "write",

  lease: "read",
  leases: "read",
  lockHolder: "read",
  leader: "read",
  queues: "read",
  grantLease: "write",
  keepLeaseAlive: "write",
  revokeLease: "write",
  enter: "write",
  leave: "write",
  proclaim: "write",
  watchLeaders: "stream",

  self: "read",
  create: "write",
  revoke: "write",

  read: "read",
  names: "read",
  levels: "read",
  add: "write",
  remove: "write",
  lengthen: "write",

  call: "write",

  /** Writes to a database of Deno KV. */
  write: "write",

  metrics: "read",
  nodes: "read",
  source: "read",
  followers: "read",
  standby: "read",
  follow: "stream",
  backup: "stream",
  changeFollower: "write",
  changeStandby: "write",
  promote: "write",
};

export const isRead = (name: string): boolean => effects[name as AnyName] === "read";

/** Whether a call with these needs may change something. */
export const mayChange = (needs: Need | readonly Need[]): boolean =>
  "kind" in needs ? isOfChange(needs) : needs.some(isOfChange);

const isOfChange = (need: Need): boolean =>
  "action" in need ? need.action === "write" : need.kind === "anyWrite" || need.kind === "admin";

/** Whether the answer to a call only shows something. A transaction may have no change either. */
export const onlyShows = (name: string, needs: Need | readonly Need[]): boolean =>
  isRead(name) || (name === "transact" && !mayChange(needs));
