/**
 * An adapter has to do what the original does: Deno's own database, or the memory store of a library. So the tests of this
 * folder make the same drawn calls on both, write each call and its outcome as a line, and compare the lines.
 */

import * as assert from "uvu/assert";

/** A text that is equal on all runtimes for equal values. */
export function described(value: unknown): string {
  if (typeof value === "string")
    return value.length > 80 ? `${value.length} characters` : JSON.stringify(value);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function") return "a function";
  if (typeof value === "symbol") return "a symbol";
  if (typeof value !== "object" || value === null)
    return Object.is(value, -0) ? "-0" : `${value as number}`;
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (Array.isArray(value)) return `[${value.map(described).join(", ")}]`;
  if (type === "ArrayBuffer")
    return `ArrayBuffer of ${described(new Uint8Array(value as ArrayBuffer))}`;
  if (ArrayBuffer.isView(value)) {
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    return `${type}(${bytes.length}: ${bytes.subarray(0, 16).join()})`;
  }
  if (type === "Map" || type === "Set") return type + described([...(value as Set<unknown>)]);
  if (type === "Date") return `Date(${(value as Date).getTime()})`;
  if (type === "RegExp" || type === "Error") return (value as Error).toString();
  // The class is `Deno.KvU64` or that of `@deno/kv`.
  if (value.constructor?.name.endsWith("KvU64"))
    return `KvU64(${described(Reflect.get(value, "value"))})`;
  const properties = Object.entries(value).map(([key, each]) => `${key}: ${described(each)}`);
  return `{${properties.sort().join(", ")}}`;
}

export class CallLog {
  readonly lines: string[] = [];
  readonly #errorText: (error: unknown) => string;

  constructor(errorText: (error: unknown) => string = described) {
    this.#errorText = errorText;
  }

  /** Makes a call, and notes whether it returns, throws or rejects. Resolves to its result, if it has one. */
  async note<T>(call: string, run: () => T | Promise<T>): Promise<T | undefined> {
    let failure = "throws";
    try {
      const running = run();
      failure = "rejects";
      const result = await running;
      this.lines.push(`${call} -> ${described(result)}`);
      return result;
    } catch (error) {
      this.lines.push(`${call} ${failure} ${this.#errorText(error)}`);
      return undefined;
    }
  }
}

/** Fails with the first line that differs, and the lines before it. */
export function assertSameLines(adapter: readonly string[], original: readonly string[]): void {
  assert.ok(original.length > 0, "no call was made");
  const at = original.findIndex((line, number) => line !== adapter[number]);
  const before = original.slice(Math.max(0, at - 5), at).join("\n");
  assert.ok(
    at === -1,
    `${before}\nline ${at}:\noriginal: ${original[at]}\nadapter:  ${adapter[at]}`,
  );
  assert.is(adapter.length, original.length);
}

/** The name of a method and its arguments. */
export type DrawnCall = readonly [method: string, ...given: unknown[]];

export const callMethod = (target: object, [method, ...given]: DrawnCall): unknown =>
  Reflect.apply(Reflect.get(target, method) as () => unknown, target, given);

interface Rivals<Store> {
  readonly adapter: Store;
  readonly original: Store;
  readonly make: (store: Store, call: DrawnCall) => unknown;
}

/** Makes the calls on both stores, one after the other, and compares their outcomes. */
export async function assertSameCalls<Store>(
  calls: readonly DrawnCall[],
  { adapter, original, make }: Rivals<Store>,
): Promise<void> {
  const linesOn = async (store: Store): Promise<string[]> => {
    const log = new CallLog();
    for (const call of calls) await log.note(described(call), () => make(store, call));
    return log.lines;
  };
  assertSameLines(await linesOn(adapter), await linesOn(original));
}
