/** The options that a node passes to its HTTP interface. Each request gets its port from the gate. */

import type { NodeId } from "../../raft/entry.ts";
import type { Failure, Result } from "../../store/failure.ts";
import type { FailureDomain, KeyspacePort } from "../../store/keyspaces.ts";
import type { ResponseBudget } from "../../budget/response-budget.ts";
import type { ClusterGuardOptions } from "../access/cluster-guard.ts";
import type { Gate } from "../access/gate.ts";
import type { WebGuardOptions } from "../access/web-guard.ts";
import type { WebPage } from "../http/web-page.ts";
import type { BodyQueue } from "./body-queue.ts";
import type { KeyspaceRouter } from "./keyspace-request.ts";
import type { Random } from "../../ports.ts";
import type { LocalReplica } from "../access/replica-access.ts";

/** Information about the node that every operation may read. Only `replica` gives access to stored data. */
export interface NodeFacts extends ClusterGuardOptions {
  /** The keyspace in which operations run, for their messages. Missing for `default`. */
  readonly keyspace?: string;
  readonly gate: Pick<Gate, "isOpen">;
  /** The id of this node. */
  readonly nodeId: NodeId;
  readonly version: string;
  /** Whether the addresses of the members are for HTTPS. Default: they are not. */
  usesHttps?(): boolean;
  /** Milliseconds since 1970. */
  wallMs(): number;
  readonly random: Pick<Random, "bytes">;
  /** The replica of that keyspace or shard. It checks no rights. */
  readonly replica: LocalReplica;
  readonly responses: ResponseBudget;
  /** One for all keyspaces of the node. Without it, no body waits. */
  readonly bodyQueue?: BodyQueue;
}

export interface HttpOptions extends NodeFacts, WebGuardOptions {
  readonly gate: Pick<Gate, "admit" | "isOpen">;
  /** Without it, the node has only the keyspace `default`. */
  readonly keyspaces?: KeyspaceRouter;
  /** The leader of `default`. Null if this node knows none. */
  leaderId?(): NodeId | null;
  /** Why the node cannot answer requests without a delay. Null if it can. */
  notReady(): Failure | null;
  /** Null if the replica is not open. */
  lead?(): Lead | null;
  /** Without it, the node has no keyspaces. */
  readonly keyspaceHealth?: KeyspacePort["health"];
  /** Why no node may be stopped now. Default: null, which allows the stop. */
  readonly stopObstacle?: () => Promise<string | null>;
  /** Resolves to the nodes of a host or zone if they may stop together. Default: they may not. */
  readonly mayStop?: (
    domain: FailureDomain,
  ) => Promise<Result<{ readonly nodes: readonly NodeId[] }>>;
  /** Decides `/memberz`, given the result of `notReady`. Default: that result. */
  readonly memberNotReady?: (ofDefault: Failure | null) => Promise<Failure | null>;
  /** Loads the console page for `/`. Resolves to null if the page was not built. Without this option, `/` answers 404. */
  page?(): Promise<WebPage | null>;
  /** Called with each error that an operation throws. Each is a bug. */
  onBug?(error: unknown): void;
}

/** Tells a client whether another node would serve it better. */
export interface Lead {
  readonly term: number;
  /** The id of this node, if it leads. */
  readonly leadsAs?: number;
  /** This node is sick, and does not lead. */
  readonly sick?: true;
}
