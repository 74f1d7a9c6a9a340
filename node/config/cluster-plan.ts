/** `--cluster`: the members for the first start. */

import { membersMax } from "../../server/raft/configuration.ts";
import { nodeId } from "../../server/raft/entry.ts";
import type { PlannedMember } from "../../server/replica/members/formation.ts";
import { formatAddress } from "../../server/socket/address.ts";
import { UsageError } from "../process/exit.ts";
import { addressOf } from "./flag-parsers.ts";
import type { Setting } from "./flag.ts";

export const builtInCluster =
  "1=127.0.0.1:63001/127.0.0.1:8001,2=127.0.0.1:63002/127.0.0.1:8002,3=127.0.0.1:63003/127.0.0.1:8003";

/** Parses `1=RAFT/HTTP,2=RAFT/HTTP,…`. */
export function parseCluster(given: Setting): PlannedMember[] {
  const { text, from } = given;
  const members = text.split(",").map((part) => {
    const match = /^([1-9]\d{0,9})=([^/]+)\/([^/]+)$/.exec(part);
    const id = Number(match?.[1]);
    if (!match || id >= 2 ** 32) {
      throw new UsageError(
        `${from}: "${part}" is not ID=RAFT_ADDRESS/HTTP_ADDRESS, such as 1=127.0.0.1:63001/127.0.0.1:8001`,
      );
    }
    const raft = formatAddress(addressOf(match[2] ?? "", from));
    const http = formatAddress(addressOf(match[3] ?? "", from));
    return { id: nodeId(id), raft, http };
  });
  if (members.length > membersMax) {
    throw new UsageError(
      `${from} names ${members.length} members; a cluster has at most ${membersMax}`,
    );
  }
  members.sort((a, b) => a.id - b.id);
  requireDistinct(members, from);
  return members;
}

function requireDistinct(members: readonly PlannedMember[], from: string): void {
  const seen = new Set<string>();
  const once = (text: string, what: string): void => {
    if (seen.has(text)) throw new UsageError(`${from}: ${what} is given twice`);
    seen.add(text);
  };
  for (const { id, raft, http } of members) {
    once(`id ${id}`, `node id ${id}`);
    once(raft, `address ${raft}`);
    once(http, `address ${http}`);
  }
}
