/** Reads the fields of a decoded message, and checks the type and the range of each. */

import { isBytes } from "../../../client/wire/realms.ts";
import { keptBytes } from "../../state/commands/msgpack.ts";
import { index, term, type Index, type Term } from "../../raft/entry.ts";
import { payloadBytesMax } from "./frame.ts";
import { isCount } from "../../base/json.ts";

/** Largest entry or command. It fits into a frame together with the other fields of the message. */
export const entryDataBytesMax = payloadBytesMax - 256;
/** Largest term. */
export const termMax = 2 ** 48;
/**
 * Largest index. The log of a shard begins at a large one. The limit is well below 2^53, so that the following indexes are safe
 * integers too.
 */
export const indexMax = 2 ** 53 - 2 ** 40;

/** Thrown for an invalid field. `decodePeerMessage` catches it. */
export class MalformedMessage extends Error {
  override name = "MalformedMessage";
}

/** Takes the fields of a message in order, and checks each of them. */
export class MessageFields {
  readonly #values: readonly unknown[];
  #next = 0;

  constructor(value: unknown, what: string) {
    if (!Array.isArray(value)) throw new MalformedMessage(`a ${what} is not a tuple`);
    this.#values = value;
  }

  integer(): number {
    return readInteger(this.#take());
  }

  term(): Term {
    return term(bounded(this.integer(), termMax, "a term"));
  }

  index(): Index {
    return index(bounded(this.integer(), indexMax, "an index"));
  }

  boolean(): boolean {
    const value = this.#take();
    if (typeof value !== "boolean") throw new MalformedMessage("a field is not a boolean");
    return value;
  }

  bytes(): Uint8Array {
    return readBytes(this.#take());
  }

  text(): string {
    const value = this.#take();
    if (typeof value !== "string") throw new MalformedMessage("a field is not a text");
    return value;
  }

  /** The fields of a tuple inside this one. */
  tuple(what: string): MessageFields {
    return new MessageFields(this.#take(), what);
  }

  list(lengthMax: number): unknown[] {
    const value = this.#take();
    if (!Array.isArray(value)) throw new MalformedMessage("a field is not a list");
    if (value.length > lengthMax) throw new MalformedMessage(`a list is longer than ${lengthMax}`);
    return value;
  }

  oneOf<Name>(names: ReadonlyMap<unknown, Name>): Name {
    const value = this.#take();
    const name = names.get(value);
    if (name === undefined) throw new MalformedMessage("a field has an unknown number");
    return name;
  }

  end(what: string): void {
    if (this.#next !== this.#values.length)
      throw new MalformedMessage(`a ${what} has too many fields`);
  }

  #take(): unknown {
    if (this.#next >= this.#values.length) throw new MalformedMessage("a tuple has too few fields");
    return this.#values[this.#next++];
  }
}

/** Makes the argument of `MessageFields.oneOf`. */
export function namesByNumber<Name extends string>(
  numbers: Record<Name, number>,
): ReadonlyMap<unknown, Name> {
  return new Map((Object.entries(numbers) as [Name, number][]).map(([name, n]) => [n, name]));
}

export function readInteger(value: unknown): number {
  // The msgpack decoder rounds larger integers, and the result is not safe either.
  if (isCount(value)) return value;
  throw new MalformedMessage("a field is not an integer below 2^53");
}

function bounded(value: number, max: number, what: string): number {
  if (value <= max) return value;
  throw new MalformedMessage(`${what} is above ${max}`);
}

/** Copies small values, because the decoder returns views into the whole message. */
export function readBytes(value: unknown): Uint8Array {
  if (!isBytes(value)) throw new MalformedMessage("a field is not bytes");
  if (value.byteLength > entryDataBytesMax)
    throw new MalformedMessage("an entry or a command is too large");
  return keptBytes(value);
}
