/** A member as text, `ID=RAFT_ADDRESS/HTTP_ADDRESS`, such as `4=127.0.0.1:63004/127.0.0.1:8004`. */

import { isAddressText } from "../../socket/address.ts";
import { isNodeId, nodeId, type NodeId } from "../../raft/entry.ts";

/** Returns null if `text` is not the id of a node in decimal digits. */
export function parseMemberId(text: string): NodeId | null {
  const id = /^[1-9]\d{0,9}$/.test(text) ? Number(text) : 0;
  return isNodeId(id) ? nodeId(id) : null;
}

/** Returns null if `text` does not have that form. */
export function parseMemberText(
  text: string,
): { readonly id: NodeId; readonly raft: string; readonly http: string } | null {
  const [, digits = "", raft = "", http = ""] = /^(\d+)=([^/]+)\/([^/]+)$/.exec(text) ?? [];
  const id = parseMemberId(digits);
  return id !== null && isAddressText(raft) && isAddressText(http) ? { id, raft, http } : null;
}
