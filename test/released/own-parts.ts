/** A log and a network for the manual's example of `checkLogStore` and `checkNetwork`. */

import type { LogStore, Network, PeerMessage } from "../../lab/simulate.ts";
import { logs } from "../lab/checked-logs.ts";
import { identityOf } from "../server/peer-identities.ts";

const openLog = logs((log) => log);

export const openMyLog = (mode: "keep" | "empty"): LogStore => openLog(mode === "keep");

export function myNetwork(
  id: 1 | 2,
  deliver: (to: number, from: number, message: PeerMessage) => void,
): Network {
  const other = 3 - id;
  return {
    send(peer, message) {
      if (peer === other) deliver(other, id, message);
      return peer === other;
    },
    flush: () => {},
    isConnected: (peer) => peer === other,
    identityOf: (peer) => (peer === other ? identityOf(other) : null),
  };
}
