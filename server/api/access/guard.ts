/** Puts a check of rights before every method of a port. */

import type { Failure } from "../../store/failure.ts";
import type { AuditedAnswer } from "./audit.ts";
import { wrappedMethods } from "./forward.ts";
import type { ClientPort } from "./client-port.ts";
import {
  keyspaceNeeds,
  listNeeds,
  operationsNeeds,
  sessionNeeds,
  storeNeeds,
  tokenNeeds,
  type MethodName,
  type NeedsOf,
  type MethodNeeds,
} from "./needs.ts";
import { mayChange, type Need } from "./rights.ts";
import { wrappedPorts } from "./domain-ports.ts";

/** A call that has not been made yet. */
export interface GuardedCall {
  /** Such as `put` or `tokens.create`. */
  readonly method: string;
  readonly needs: Need | readonly Need[];
  readonly given: readonly unknown[];
  /** The row of the method in its table of needs. */
  readonly row: MethodNeeds;
}

type Check = (call: GuardedCall) => Failure | null | Promise<Failure | null>;

export interface Guard {
  /** Returns null if the call may be made, otherwise the failure. */
  readonly check: Check;
  /** Returns null if the answer to a read may still be shown, otherwise the failure. */
  readonly checkAgain: Check;
  /** Which answers `answered` gets. Most calls are reads and writes of keys, which must not pay for a promise more. */
  readonly hears?: (call: GuardedCall) => boolean;
  readonly answered?: (call: GuardedCall, answer: AuditedAnswer) => void;
}

/** The methods of `port`, each behind `guard`. Its table of needs makes sure that none is left out. */
function guarded<Port extends object>(
  port: Port,
  needs: NeedsOf<Port>,
  { guard, group = "" }: { readonly guard: Guard; readonly group?: string },
): Pick<Port, MethodName<Port>> {
  return wrappedMethods(port, needs, (forward, row, name) => {
    const { effect, needs: find } = row;
    const method = group + name;
    const runAny = ({ given }: GuardedCall): Promise<unknown> =>
      forward(given[0], given[1], given[2]);
    const read = (call: GuardedCall): Promise<unknown> =>
      runAny(call).then((answer) => {
        const failure = guard.checkAgain(call);
        return failure instanceof Promise
          ? failure.then((late) => late ?? answer)
          : (failure ?? answer);
      });
    const run = (call: GuardedCall): Promise<unknown> =>
      effect === "read" || (effect === "readOrWrite" && !mayChange(call.needs))
        ? read(call)
        : runAny(call);
    const audited = async (call: GuardedCall): Promise<unknown> => {
      const answer = await run(call);
      guard.answered?.(call, answer as AuditedAnswer);
      return answer;
    };
    const admitted = (call: GuardedCall): Promise<unknown> =>
      guard.hears?.(call) === true ? audited(call) : run(call);
    return (a, b, c) => {
      const call = { method, needs: find(a, b, c), given: [a, b, c], row };
      const failure = guard.check(call);
      if (failure === null) return admitted(call);
      if (!(failure instanceof Promise)) return Promise.resolve(failure);
      return failure.then((late) => late ?? admitted(call));
    };
  });
}

export function guardedPort(port: ClientPort, guard: Guard): ClientPort {
  const { store, lists, keyspaces, operations } = port;
  return {
    ...wrappedPorts(port, (own, { name, methods }) =>
      guarded(own, methods, { guard, group: `${name}.` }),
    ),
    store: {
      ...guarded(store, storeNeeds, { guard }),
      sessions: guarded(store.sessions, sessionNeeds, { guard, group: "sessions." }),
      tokens: guarded(store.tokens, tokenNeeds, { guard, group: "tokens." }),
    },
    operations: guarded(operations, operationsNeeds, { guard }),
    keyspaces: guarded(keyspaces, keyspaceNeeds, { guard, group: "keyspaces." }),
    lists: guarded(lists, listNeeds, { guard }),
  };
}
