/** Everything that a request over HTTP can reach. The gate gives each request its own view of it (`gate.ts`). */

import type { BackupPort } from "../../store/backup.ts";
import type { Result } from "../../store/failure.ts";
import type { KeyspacePort } from "../../store/keyspaces.ts";
import type { SourcePort, StandbyPort } from "../../store/standby.ts";
import type { SessionLists } from "../../store/sessions.ts";
import type { Store } from "../../store/store.ts";
import type { DomainPorts } from "./domain-ports.ts";

export interface ClientPort extends DomainPorts {
  readonly store: Store;
  readonly lists: SessionLists;
  readonly keyspaces: KeyspacePort;
  readonly operations: OperationsPort;
}

/** What operators and their tools ask a node for, besides the store. */
export interface OperationsPort extends SourcePort, StandbyPort, BackupPort {
  /** The text of `/metrics`. */
  metrics(): Promise<Result<{ readonly text: string }>>;
  /** Role, load, disk and memory of the nodes: the answer to `/v1/nodes`. */
  nodes(): Promise<Result<{ readonly answer: object }>>;
}
