/**
 * The gate of one keyspace on this node. The gate of the node finds the token of a request, and this one gives the request
 * a port of the keyspace, which allows what the token may do there.
 */

import type { Failure } from "../../store/failure.ts";
import type { Requester, RequestHead } from "../http/answer.ts";
import type { ClientPort } from "./client-port.ts";
import { portUntil } from "./ending.ts";
import type { Gate, GateAnswer, KeyspaceScope } from "./gate.ts";
import { noToken } from "./refusals.ts";
import type { KnownToken } from "./token-table.ts";

export class KeyspaceGate {
  readonly #gate: Gate;
  readonly #scope: KeyspaceScope;
  readonly #ports = new WeakMap<KnownToken | AbortSignal, ClientPort>();

  constructor(gate: Gate, scope: KeyspaceScope) {
    this.#gate = gate;
    this.#scope = scope;
  }

  get isOpen(): boolean {
    return this.#gate.isOpen;
  }

  admit(
    head: RequestHead,
    target: string,
    requester?: Requester,
  ): GateAnswer | Promise<GateAnswer> {
    const admission = this.#gate.admit(head, target, requester);
    return admission instanceof Promise
      ? admission.then((late) => this.#entered(late))
      : this.#entered(admission);
  }

  #entered(admission: GateAnswer): GateAnswer | Promise<GateAnswer> {
    if (!admission.ok) return admission;
    const { hasToken, token = null } = admission;
    const decided = (failure: Failure | null): GateAnswer =>
      failure ?? { ok: true, port: this.portOf(token), hasToken };
    const failure = this.#gate.enter(this.#scope.keyspace, token);
    return failure instanceof Promise ? failure.then(decided) : decided(failure);
  }

  /** Call it only after `Gate.enter` has let the request go on. `token` is null if the request has none. */
  portOf(token: KnownToken | null): ClientPort {
    const owner = token ?? this.#gate.closed;
    if (owner === null) return this.#scope.open;
    let port = this.#ports.get(owner);
    if (port === undefined) {
      port =
        "stored" in owner
          ? this.#gate.portIn(this.#scope, owner)
          : portUntil(this.#scope.open, owner, noToken);
      this.#ports.set(owner, port);
    }
    return port;
  }
}
