/**
 * The objects that this process calls. An object is in memory while it has calls. It stays for a moment if other nodes
 * have changed it too, or if it was the last one in use.
 */

import { parseJson } from "../wire/users-json.ts";
import { errorWith } from "../values/error.ts";
import { callError } from "./call-error.ts";
import type { CallPlace, Fired } from "./call-rows.ts";
import type { AnyKind } from "./kind.ts";
import { ObjectCalls } from "./object-calls.ts";
import type { CallAnswer, MethodCall, ObjectHost } from "./object-host.ts";
import { idProblem } from "./object-id.ts";
import { keyOfObject } from "./object-run.ts";
import { warnOnce } from "../values/warning.ts";
import { copyOfArguments } from "./argument-copy.ts";

/** Time between two searches for objects that are no longer needed. */
const sweepMs = 1_000;

export class ObjectsInUse {
  readonly #host: ObjectHost;
  readonly #objects = new Map<string, ObjectCalls>();
  #sweptMs = -Infinity;
  /** The key of the object that has answered last. Its caller often calls it again at once. */
  #lastKey = "";

  constructor(host: ObjectHost) {
    this.#host = host;
  }

  /** Rejects with a `KvError`, a `Refusal`, or what the method has thrown. */
  async call(kind: AnyKind, id: string, call: MethodCall): Promise<CallAnswer> {
    checkId(id);
    if (!Object.hasOwn(kind.methods, call.method)) {
      const names = Object.keys(kind.methods).join(", ");
      const detail = `${kind.name} has no method ${call.method}; it has ${names}`;
      throw errorWith(callError("not_found", detail), { field: "method" });
    }
    return this.#object(kind, id).call(call);
  }

  /**
   * Runs an alarm, a message or a deletion if it is due, and removes it in the same transaction. It waits behind the other calls of
   * its object. Rejects only if the outcome does not depend on the call, as in an outage.
   */
  async fire(kind: AnyKind, place: CallPlace): Promise<Fired> {
    if (place.kind !== kind.name || place.type === "outgoing") {
      throw new Error(
        `${kind.name} cannot run a call of ${place.kind} with the type ${place.type}`,
      );
    }
    return this.#object(kind, place.id).fire(place);
  }

  #object(kind: AnyKind, id: string): ObjectCalls {
    const key = keyOfObject(kind.name, id);
    const known = this.#objects.get(key);
    if (known?.kind === kind) return known;
    this.#sweep();
    const object = new ObjectCalls(kind, id, { host: this.#host, idle: () => this.#idle(key) });
    this.#objects.set(key, object);
    return object;
  }

  #idle(key: string): void {
    const last = this.#lastKey;
    if (last !== key && this.#objects.get(last)?.isNeeded === false) this.#objects.delete(last);
    this.#lastKey = key;
  }

  #sweep(): void {
    const nowMs = this.#host.clock.monotonicMs();
    if (nowMs < this.#sweptMs + sweepMs) return;
    this.#sweptMs = nowMs;
    for (const [key, { isNeeded }] of this.#objects) if (!isNeeded) this.#objects.delete(key);
  }

  /** The methods of an object as functions without `self`. */
  stub(kind: AnyKind, id: string): LocalStub {
    return localStub(kind, (call) => this.call(kind, id, call), this.#host.warn);
  }
}

function checkId(id: unknown): void {
  const problem = idProblem(id);
  if (problem !== null) throw callError("bad_request", problem);
}

type StubMethod = (...args: readonly unknown[]) => Promise<unknown>;

type LocalStub = Readonly<Record<string, StubMethod>>;

/** An object whose methods run in this process. Each function copies its arguments, passes the call on, and parses the result. */
function localStub(
  kind: AnyKind,
  run: (call: MethodCall) => Promise<CallAnswer>,
  warn: ObjectHost["warn"],
): LocalStub {
  // A program makes a stub for each call, and a copy of an object is much faster than `Object.fromEntries`.
  const stub: Record<string, StubMethod> = { ...(kind.methods as object) };
  for (const method of Object.keys(stub)) {
    stub[method] = async (...given) => {
      const args = copyOfArguments(given, (className, isShared) => {
        // The schemas of a method get the JSON form of its arguments.
        if (!Object.hasOwn(kind.args ?? {}, method))
          warnOnce(warn, notJson(`${kind.name}.${method}`, className, isShared));
      });
      const { result } = await run({ method, args });
      return result === undefined ? undefined : parseJson(result);
    };
  }
  return stub;
}

function notJson(method: string, className: string, isShared: boolean): string {
  const detail = `an argument of ${method} contains an object of the class ${className}`;
  const problem = isShared
    ? "which is not copied; pass plain data, or change that object neither in the method nor during the call"
    : "which a call over HTTP, an alarm or a message cannot pass as it is; pass JSON";
  return `${detail}, ${problem}`;
}
