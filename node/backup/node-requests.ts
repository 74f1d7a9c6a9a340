/** The requests that backups and restores send to other nodes through the relay. */

import { Buffer } from "node:buffer";
import { isBytes } from "../../client/wire/realms.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Relay, RelayedAnswer } from "../../server/replica/relay/relay.ts";

const ofNode = { headers: [], address: null, isTrusted: true } as const;

export class NodeRequests {
  readonly #relay: () => Pick<Relay, "send">;

  constructor(relay: () => Pick<Relay, "send">) {
    this.#relay = relay;
  }

  /** Asks the node itself, which rejects a target that its version does not have. */
  post(to: NodeId, target: string, json: object, signal = new AbortController().signal) {
    const body = Buffer.from(JSON.stringify(json));
    return this.#relay().send(to, { ...ofNode, group: 0, method: "POST", target, body }, signal);
  }
}

export const responseOf = ({ status, headers, body }: RelayedAnswer): Response =>
  new Response(isBytes(body) ? Buffer.from(body) : body, { status, headers });

export const jsonAnswer = (status: number, json: unknown): RelayedAnswer => ({
  status,
  headers: {},
  body: Buffer.from(JSON.stringify(json)),
});
