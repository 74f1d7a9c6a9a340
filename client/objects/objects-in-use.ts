/**
 * The objects that this process calls. An object is in memory while it has calls. It stays for a moment if other nodes
 * have changed it too.
 */

import { warnOnce } from "../requests/option-names.ts";
import { copyOfArguments } from "./argument-copy.ts";
import { callError } from "./call-error.ts";
import { ObjectCalls, type CallAnswer, type MethodCall, type ObjectHost } from "./object-calls.ts";
import { bytesBeyond, keyOfObject, type AnyKind } from "./object-run.ts";

const idBytesMax = 512;
/** Time between two searches for objects that are no longer needed. */
const sweepMs = 1_000;

type StubMethod = (...args: readonly unknown[]) => Promise<unknown>;

export class ObjectsInUse {
  readonly #host: ObjectHost;
  readonly #objects = new Map<string, ObjectCalls>();
  #sweptMs = -Infinity;

  constructor(host: ObjectHost) {
    this.#host = host;
  }

  /** Rejects with a `KvError`, a `Refusal`, or what the method has thrown. */
  async call(kind: AnyKind, id: string, call: MethodCall): Promise<CallAnswer> {
    if (!isId(id)) {
      const form = `an id has 1 to ${idBytesMax} bytes, without \`/\``;
      throw callError("bad_request", `${JSON.stringify(id)} is not an id; ${form}`);
    }
    if (!Object.hasOwn(kind.methods, call.method)) {
      const names = Object.keys(kind.methods).join(", ");
      throw callError("not_found", `${kind.name} has no method ${call.method}; it has ${names}`);
    }
    const key = keyOfObject(kind.name, id);
    const known = this.#objects.get(key);
    if (known?.kind === kind) return known.call(call);
    this.#sweep();
    const object: ObjectCalls = new ObjectCalls(kind, id, {
      host: this.#host,
      idle: () => {
        if (!object.isNeeded && this.#objects.get(key) === object) this.#objects.delete(key);
      },
    });
    this.#objects.set(key, object);
    return object.call(call);
  }

  #sweep(): void {
    const nowMs = this.#host.clock.monotonicMs();
    if (nowMs < this.#sweptMs + sweepMs) return;
    this.#sweptMs = nowMs;
    for (const [key, { isNeeded }] of this.#objects) if (!isNeeded) this.#objects.delete(key);
  }

  /** The methods of an object as functions without `self`. */
  stub(kind: AnyKind, id: string): Readonly<Record<string, StubMethod>> {
    const methods = Object.keys(kind.methods).map((method) => {
      const call: StubMethod = async (...given) => {
        const args = copyOfArguments(given, (name) => this.#shared(`${kind.name}.${method}`, name));
        const { result } = await this.call(kind, id, { method, args });
        return result === undefined ? undefined : (JSON.parse(result) as unknown);
      };
      return [method, call] as const;
    });
    return Object.fromEntries(methods);
  }

  #shared(method: string, className: string): void {
    const detail = `an argument of ${method} contains an object of the class ${className}, which is not copied`;
    warnOnce(
      this.#host.warn,
      `${detail}; pass plain data, or change that object neither in the method nor during the call`,
    );
  }
}

function isId(id: unknown): boolean {
  if (typeof id !== "string" || id === "" || !id.isWellFormed()) return false;
  return !id.includes("/") && !id.includes("\0") && bytesBeyond(id, idBytesMax) === null;
}
