/** Leaves the members out of `GET /v1/log` for tokens that may not see them. */

import type { OperationsPort } from "./client-port.ts";
import type { Rights } from "../../store/tokens.ts";
import { everyKey } from "./needs.ts";
import { allows } from "./rights.ts";

/**
 * The members have addresses, which need `monitor` elsewhere too. A token that reads the log finds them there, and a
 * standby needs them to follow another node.
 */
export function sourceFor(operations: OperationsPort, rights: Rights): OperationsPort {
  if (allows(rights, { kind: "monitor" }) || allows(rights, everyKey)) return operations;
  return {
    ...operations,
    source: async (isNewest) => {
      const answer = await operations.source(isNewest);
      if (!answer.ok) return answer;
      const { members: _members, ...source } = answer.source;
      return { ok: true, source };
    },
  };
}
