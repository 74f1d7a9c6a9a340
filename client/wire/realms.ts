/**
 * Checks of types that hold across realms. Jest and jsdom give a program their own `Uint8Array` or `Error`, while the runtime
 * still returns objects of its classes. `instanceof` is false for those objects.
 */

export const hasTag = (value: unknown, tag: string): boolean =>
  Object.prototype.toString.call(value) === tag;

export const isBytes = (value: unknown): value is Uint8Array =>
  value instanceof Uint8Array ||
  (ArrayBuffer.isView(value) && hasTag(value, "[object Uint8Array]"));

export const isError = (value: unknown): value is Error =>
  value instanceof Error || hasTag(value, "[object Error]");
