/**
 * The gate of one keyspace on this node. The gate of the node finds the token of a request, and this one gives the request
 * a port of the keyspace, which allows what the token may do there.
 */

import type { Failure } from "../../store/failure.ts";
import type { Requester, RequestHead } from "../http/answer.ts";
import type { ClientPort } from "./client-port.ts";
import { portUntil } from "./ending.ts";
import type { Gate, GateAnswer, KeyspaceScope, TokenAdmissions } from "./gate.ts";
import { noToken } from "./refusals.ts";
import type { KnownToken } from "./token-table.ts";

export class KeyspaceGate {
  readonly #gate: Gate;
  readonly #scope: KeyspaceScope;
  readonly #admissions = new WeakMap<KnownToken, TokenAdmissions>();
  readonly #openPorts = new WeakMap<AbortSignal, ClientPort>();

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
      ? admission.then((late) => this.#entered(late, requester))
      : this.#entered(admission, requester);
  }

  #entered(
    admission: GateAnswer,
    requester: Requester | undefined,
  ): GateAnswer | Promise<GateAnswer> {
    if (!admission.ok) return admission;
    const { hasToken, token = null } = admission;
    const decided = (failure: Failure | null): GateAnswer =>
      failure ?? { ok: true, port: this.portOf(token, requester), hasToken };
    const failure = this.#gate.enter(this.#scope.keyspace, token);
    return failure instanceof Promise ? failure.then(decided) : decided(failure);
  }

  /** Call it only after `Gate.enter` has let the request go on. `token` is null if the request has none. */
  portOf(token: KnownToken | null, requester: Requester | undefined): ClientPort {
    if (token === null) return this.#openPort();
    let admitted = this.#admissions.get(token);
    if (admitted === undefined) {
      admitted = this.#gate.admissionsIn(this.#scope, token);
      this.#admissions.set(token, admitted);
    }
    return admitted(requester).port;
  }

  #openPort(): ClientPort {
    const { closed } = this.#gate;
    if (closed === null) return this.#scope.open;
    let port = this.#openPorts.get(closed);
    if (port === undefined) {
      port = portUntil(this.#scope.open, closed, noToken);
      this.#openPorts.set(closed, port);
    }
    return port;
  }
}
