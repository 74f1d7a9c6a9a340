/** Records the methods that have exceeded a time limit in this process. The name of a method includes its kind, such as `cart.pay`. */

import type { Clock } from "../../../server/ports.ts";
import { suspicionMs } from "./slow-claims.ts";

const suspectedObjectsMax = 10_000;
/** A method is suspected for all objects if it has blocked the node for this many, with at most `spreadMs` between them. */
const spreadObjects = 3;
const spreadMs = 60_000;
const holdMs = 1_500;

/** By the name of a method without its kind. True if a run was ended after its whole time. */
export type SuspectedMethods = ReadonlyMap<string, boolean>;

const noMethods: SuspectedMethods = new Map();

/** All times are monotonic. */
export class Suspicions {
  readonly #clock: Clock;
  /** By the key of the object, the oldest first. */
  readonly #byObject = new Map<string, { methods: Map<string, boolean>; untilMs: number }>();
  /** By method: the keys of the first objects for which it has blocked the node. */
  readonly #blocking = new Map<string, { readonly objects: Set<string>; untilMs: number }>();
  /** By method. */
  readonly #restEnds = new Map<string, number>();
  readonly #holdEnds = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#byObject.size === 0 && this.#blocking.size === 0;
  }

  /** The methods that are suspected for this object. */
  of(object: string): SuspectedMethods | undefined {
    const suspicion = this.#byObject.get(object);
    if (suspicion === undefined || this.#isBefore(suspicion.untilMs)) return suspicion?.methods;
    this.#byObject.delete(object);
    return undefined;
  }

  /** Like `of`, but empty instead of undefined if a method of the kind is suspected for all objects. */
  concerning(kind: string, object: string): SuspectedMethods | undefined {
    const isOfKind = (method: string): boolean =>
      method.startsWith(`${kind}.`) && this.isForAll(method);
    return this.of(object) ?? ([...this.#blocking.keys()].some(isOfKind) ? noMethods : undefined);
  }

  add(object: string, method: string, wasEnded: boolean): void {
    const methods = new Map(this.of(object)).set(method, wasEnded);
    this.#byObject.delete(object);
    this.#byObject.set(object, { methods, untilMs: this.#clock.monotonicMs() + suspicionMs });
    const [oldest = ""] = this.#byObject.keys();
    if (this.#byObject.size > suspectedObjectsMax) this.#byObject.delete(oldest);
  }

  clear(object: string): void {
    this.#byObject.delete(object);
  }

  /** A long run of the method was ended. */
  blocked(method: string, object: string): void {
    const objects = this.#blockedFor(method) ?? new Set();
    if (objects.size < spreadObjects) objects.add(object);
    this.#blocking.set(method, { objects, untilMs: this.#clock.monotonicMs() + spreadMs });
  }

  /** Whether the method is suspected for all objects, as after the deploy of a bug. */
  isForAll(method: string): boolean {
    return this.#blockedFor(method)?.size === spreadObjects;
  }

  #blockedFor(method: string): Set<string> | undefined {
    const blocking = this.#blocking.get(method);
    if (blocking === undefined || this.#isBefore(blocking.untilMs)) return blocking?.objects;
    this.#blocking.delete(method);
    return undefined;
  }

  rest(method: string, ms: number): void {
    this.#restEnds.set(method, this.#clock.monotonicMs() + ms);
  }

  /** The time until the method may get its whole time again. 0 if it does not rest. */
  restMs(method: string): number {
    return Math.max(
      0,
      Math.ceil((this.#restEnds.get(method) ?? -Infinity) - this.#clock.monotonicMs()),
    );
  }

  /**
   * A run of a pending call was ended. If the method is suspected for all objects, its pending calls are postponed for a moment.
   * Otherwise every other call would wait for the short runs of hundreds of endless alarms.
   */
  hold(method: string): void {
    if (this.isForAll(method)) this.#holdEnds.set(method, this.#clock.monotonicMs() + holdMs);
  }

  isHeld(method: string): boolean {
    return this.#isBefore(this.#holdEnds.get(method) ?? -Infinity);
  }

  #isBefore(ms: number): boolean {
    return this.#clock.monotonicMs() < ms;
  }
}
