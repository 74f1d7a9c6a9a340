/**
 * Keeps the stored parts of a value that its program has not seen: rules 4 and 5 of `json-form.ts`.
 *
 *   stored   the parsed JSON of a key
 *   shown    the JSON that the value of its read would be stored as
 *   unseen   a stored part that `shown` lacks, or for which it has a *substitute*, such as the fallback of an enum
 *   holder   an object with an unseen field
 *
 *   1. A read gives its value a *token*. If the value has an inner holder, each of its objects gets one. An object whose copy
 *      must be recognized has its token under an enumerable symbol, which a spread keeps and `JSON.stringify` does not show.
 *      Other objects have no symbol, because `new Headers(object)` and `z.record` reject it.
 *   2. A write notes where the tokens are, and then completes each object of its JSON from the object's origin.
 *
 * Errors name fields and never values, because a hidden field may be a secret.
 */

import { ExactNumber } from "../wire/users-json.ts";
import {
  areOfOneKind,
  hasFields,
  hasParts,
  isAlike,
  isPlain,
  namesOf,
  partOf,
  subjectOf,
  type Path,
} from "./parts.ts";
import { isDateText, lostPlaceOf } from "./respelling.ts";

/** A part of a read. */
export interface Place {
  readonly stored: unknown;
  readonly shown: unknown;
  /** Identifies the place in all reads of one stored text. Empty for the whole value. */
  readonly id: string;
}

/** Where a value is read or written. */
export interface Target {
  /** It has the prefix of its store. Undefined outside a store, as for the value of a job. */
  readonly key: string | undefined;
  /** The schema, or the codec of the program. */
  readonly reader: unknown;
}

/** A read whose value would not be stored as it is stored now. */
export interface Reading extends Target {
  readonly text: string;
  readonly shownText: string;
  /** Parses both texts at its first call. */
  readonly root: () => Place;
}

interface Origin extends Place {
  readonly reading: Reading;
}

const tokenKey = Symbol("kv.stored");

/** A token is a function, so that a log does not print the hidden fields. */
type Marked = { [tokenKey]?: () => Origin };

/** The tokens of the objects that have no symbol. */
const tokens = new WeakMap<object, () => Origin>();

const nowhere: Place = { stored: undefined, shown: undefined, id: "none" };

const within = ({ stored, shown, id }: Place, name: string): Place => ({
  stored: partOf(stored, name),
  shown: partOf(shown, name),
  id: `${id}\0${name}`,
});

/** Whether the program has seen the stored part. The objects within it answer for themselves. */
function isSeen(stored: unknown, shown: unknown): boolean {
  if (stored === shown || (hasFields(stored) && hasFields(shown))) return true;
  if (!Array.isArray(stored) || !Array.isArray(shown)) return lostPlaceOf(stored, shown) === null;
  return stored.length === shown.length && stored.every((each, at) => isSeen(each, shown[at]));
}

/** Undefined unless the place has a holder. */
const unseenFieldOf = ({ stored, shown }: Place): string | undefined =>
  hasFields(stored) && hasFields(shown)
    ? namesOf(stored).find((name) => !isSeen(stored[name], partOf(shown, name)))
    : undefined;

function holdersIn(place: Place, holders: Place[] = []): Place[] {
  if (!hasParts(place.stored) || !areOfOneKind(place.stored, place.shown)) return holders;
  if (unseenFieldOf(place) !== undefined) holders.push(place);
  for (const [name, part] of Object.entries(place.stored))
    if (typeof part === "object") holdersIn(within(place, name), holders);
  return holders;
}

/** Returns the value of a read with its tokens. It copies plain objects, because a schema may share or freeze them. */
export function withTokens<T>(value: T, reading: Reading, hides: boolean): T {
  const holders = new Set(hides ? holdersIn(reading.root()).map(({ id }) => id) : []);
  // A write can move or remove an inner holder. The copy of an element must not look like its replacement.
  const marksParts = holders.size > (holders.has("") ? 1 : 0);
  if (holders.size === 0) {
    // The whole value keeps its stored spelling, in a write and in a condition.
    if (hasParts(value)) tokens.set(value, () => ({ ...reading.root(), reading }));
    return value;
  }
  function marked(part: unknown, place: Place, isElement: boolean): unknown {
    if (!hasParts(part) || !areOfOneKind(part, place.stored)) return part;
    const isArray = Array.isArray(part);
    const copy = isArray ? part.slice() : isPlain(part) ? { ...part } : part;
    for (const name of marksParts ? namesOf(part) : []) {
      if (!hasParts(part[name])) continue;
      Reflect.set(copy, name, marked(part[name], within(place, name), isArray));
    }
    const token = (): Origin => ({ ...place, reading });
    const needsSymbol = !isArray && (holders.has(place.id) || isElement);
    if (!(needsSymbol && Reflect.set(copy, tokenKey, token))) tokens.set(copy, token);
    return Object.isFrozen(part) ? Object.freeze(copy) : copy;
  }
  return marked(value, reading.root(), false) as T;
}

const originOf = (part: unknown): Origin | undefined =>
  ((part as Marked | null | undefined)?.[tokenKey] ?? tokens.get(part as object))?.();

/** Whether a value, which must have no cycle, comes from a read that has hidden some of its parts. */
export const hasUnseenParts = (value: unknown): boolean =>
  hasParts(value) && (tokenKey in value || Object.values(value).some(hasUnseenParts));

/** The read that has returned this whole value. */
export function readingOf(value: unknown): Reading | undefined {
  const origin = originOf(value);
  return origin?.id === "" ? origin.reading : undefined;
}

/** The origins of a part and of the parts within it. The program may change its value after the call of a write. */
export interface Origins {
  readonly own: Origin | undefined;
  readonly parts: ReadonlyMap<string, Origins>;
}

/** The read of the first token. */
export const readingIn = (origins: Origins | undefined): Reading | undefined =>
  origins?.own?.reading ?? (origins && readingIn(origins.parts.values().next().value));

/** Whether a value of `reading` takes its unseen parts to `target`. */
export const leadsTo = (reading: Reading, { key, reader }: Target): boolean =>
  reading.key === undefined ? reading.reader === reader : reading.key === key;

export const dropAdvice = 'accept the loss with json(schema, { unknownFields: "drop" })';

/** Undefined if `value` has no token for `target`. Throws if it has a holder of another key. */
export function originsIn(
  value: unknown,
  target: Target,
  above = new Map<unknown, string>(),
): Origins | undefined {
  // A codec may store what JSON cannot, such as bytes or a cycle.
  if (!hasParts(value) || ArrayBuffer.isView(value) || above.has(value)) return undefined;
  let own = originOf(value);
  if (own !== undefined && !leadsTo(own.reading, target)) {
    const isOfSameSchema = target.key !== undefined && own.reading.reader === target.reader;
    const unseen = isOfSameSchema ? unseenFieldOf(own) : undefined;
    if (unseen !== undefined) {
      const advice =
        "to copy it, put the bytes of the untyped `get`; to leave it out, write structuredClone(value)";
      throw new TypeError(
        `${subjectOf([...above.values()])} comes from another key, whose field \`${unseen}\` the schema hides or replaces; ${advice}`,
      );
    }
    own = undefined;
  }
  let parts: Map<string, Origins> | undefined;
  for (const name of Object.keys(value)) {
    if (typeof value[name] !== "object") continue;
    const inner = originsIn(value[name], target, above.set(value, name));
    if (inner !== undefined) (parts ??= new Map()).set(name, inner);
  }
  above.delete(value);
  return (own ?? parts) && { own, parts: parts ?? new Map() };
}

/** Where a part of a write is. */
interface Spot {
  /** The part of the read that it replaces. */
  readonly place: Place;
  readonly path: Path;
  /** Whether the nearest object around the part has a token. */
  readonly isSpread: boolean;
}

/** Completes the JSON of one write. */
export class Restoration {
  /** The read of the value that the write replaces. Without it, each object with a token is completed. */
  readonly #base: Reading | undefined;
  /** The places of `#base` whose object is in the new value. */
  readonly #kept = new Set<string>();
  /** The stored numbers that have more digits than a `number`, by that number. */
  readonly #digits = new Map<unknown, ExactNumber>();
  #newObject: Path | undefined;

  constructor(base: Reading | undefined) {
    this.#base = base;
    this.#noteDigits(base?.root().stored);
  }

  /** Returns `after`, which is the parsed JSON of a value, with the unseen parts. Throws if it would lose one. */
  of(after: unknown, origins: Origins | undefined): unknown {
    this.#claim(origins);
    const place = this.#base?.root() ?? nowhere;
    const whole = this.#part(after, origins, { place, path: [], isSpread: false });
    if (this.#base === undefined || this.#newObject === undefined) return whole;
    for (const holder of holdersIn(this.#base.root())) {
      if (this.#kept.has(holder.id)) continue;
      const field = subjectOf([...holder.id.split("\0").slice(1), unseenFieldOf(holder) ?? ""]);
      throw new TypeError(
        `${subjectOf(this.#newObject)} is a new object, and the write would lose the stored ${field}, which the schema hides or replaces; spread the old object, remove it in a write of its own, let the schema keep unknown fields, as z.looseObject does, or ${dropAdvice}`,
      );
    }
    return whole;
  }

  #noteDigits(stored: unknown): void {
    if (hasParts(stored)) for (const part of Object.values(stored)) this.#noteDigits(part);
    else if (stored instanceof ExactNumber && /^(?=.{17}).*\.\d+$/.test(stored.digits))
      this.#digits.set(Number(stored.digits), stored);
  }

  /** The token of an older version does not count, because its unseen parts may have changed. */
  #originIn(origins: Origins | undefined): Origin | undefined {
    const own = origins?.own;
    return this.#base === undefined || own?.reading.text === this.#base.text ? own : undefined;
  }

  #claim(origins: Origins | undefined): void {
    const own = this.#originIn(origins);
    if (own !== undefined) this.#kept.add(own.id);
    origins?.parts.forEach((each) => this.#claim(each));
  }

  #part(after: unknown, origins: Origins | undefined, at: Spot): unknown {
    const { place, path, isSpread } = at;
    const { stored, shown } = place;
    if (!isSeen(stored, shown)) {
      // In a new object, a value that equals the substitute may be meant.
      if (isAlike(after, shown) && (shown === undefined || isSpread)) return stored;
      throw new TypeError(
        `${subjectOf(path)} is written, but the schema hides or replaces what is stored there; to keep that, spread the old value and leave the field alone; to change it, let the schema accept the stored value, or ${dropAdvice}`,
      );
    }
    if (hasFields(after)) return this.#object(after, origins, at);
    const isUnchanged = isAlike(after, shown);
    if (!Array.isArray(after)) {
      // An index must find the text that the program has written. A date keeps its zone and its microseconds.
      const isText = typeof stored === "string" && !isDateText(stored);
      if (isUnchanged && stored !== undefined && !isText) return stored;
      return this.#digits.get(after) ?? after;
    }
    return after.map((each, nth) =>
      this.#part(each, origins?.parts.get(`${nth}`), {
        // In a changed array, a position does not tell which element it has.
        place: isUnchanged ? within(place, `${nth}`) : nowhere,
        path: [...path, `${nth}`],
        isSpread,
      }),
    );
  }

  #object(after: object, origins: Origins | undefined, { place: given, path }: Spot): unknown {
    const place = this.#kept.has(given.id) ? nowhere : given;
    const origin = this.#originIn(origins);
    const isRoot = path.length === 0;
    // The copy of an object without unseen fields has no token.
    const isSuccessor = hasFields(place.stored) && unseenFieldOf(place) === undefined;
    const own =
      origin ?? (isRoot || isSuccessor || isAlike(after, place.shown) ? place : undefined);
    // A root with the token of one of its parts is a spread of both, or that part alone.
    if (own === undefined || (isRoot && own.id !== given.id)) this.#newObject ??= path;
    else if (own !== nowhere) this.#kept.add(own.id);
    const fields = namesOf(after, own?.stored).map((name) => {
      const part = this.#part(partOf(after, name), origins?.parts.get(name), {
        place: within(own ?? place, name),
        path: [...path, name],
        isSpread: origin !== undefined,
      });
      return [name, part] as const;
    });
    // An assignment would not create a field named `__proto__`.
    return Object.fromEntries(fields);
  }
}
