/** Everything that a domain declares. `server/app/domains.ts` lists the domains, and the core knows them only through that list. */

import type { Declaration } from "../api/operations/command.ts";
import type { DeclaresNeeds } from "../state/keys/declared-needs.ts";
import type { DeclaresRules } from "../state/keys/newest-rules.ts";
import type { DeclaresLayer, DeclaresCommands } from "../state/keys/execute.ts";
import type { DeclaresMachine } from "../state/declared/machine.ts";
import type { DeclaresSlices } from "../replica/loop/slices.ts";
import type { DeclaresRejections } from "../replica/requests/rejection-text.ts";
import type { DeclaresOperations } from "../state/keys/log-operation.ts";
import type { DeclaresResults } from "../state/commands/result-codec.ts";
import type { DeclaresQueries } from "../state/declared/query.ts";
import type { DeclaresView } from "../state/declared/view.ts";
import type { DeclaresIndexedLists } from "../store/format/list-condition.ts";
import type { DeclaresPastView } from "../replica/requests/past-reads.ts";
import type { DeclaresPort } from "../api/access/domain-ports.ts";
import type { DeclaresListCheck } from "../api/operations/row-listing.ts";
import type { DeclaresRows } from "../store/row-transfer.ts";
import type { DeclaresQuota } from "../state/keys/quota-rules.ts";
import type { DeclaresConditions } from "../store/format/transaction-json.ts";
import type { DeclaresTranslation } from "../api/operations/requested-transaction.ts";
import type { DeclaresBatchedRoutes } from "../api/operations/operation.ts";
import type { DeclaresNamedData } from "../api/operations/left-in-range.ts";

export interface Domain
  extends
    DeclaresRows,
    DeclaresQuota,
    DeclaresNamedData,
    DeclaresListCheck,
    DeclaresNeeds,
    DeclaresOperations,
    DeclaresRejections,
    DeclaresConditions,
    DeclaresTranslation,
    DeclaresBatchedRoutes,
    DeclaresRules,
    DeclaresLayer,
    DeclaresMachine,
    DeclaresSlices,
    DeclaresCommands,
    DeclaresResults,
    DeclaresQueries,
    DeclaresView,
    DeclaresIndexedLists,
    DeclaresPastView,
    DeclaresPort {
  readonly name: string;
  /** The routes and commands that concern the whole cluster. */
  readonly declarations?: readonly Declaration[];
  /** The routes that every keyspace has, and their commands. */
  readonly keyspaceDeclarations?: readonly Declaration[];
}
