/**
 * Notices that a method assigns a field which its state has only from `initial` or `migrate`. The value may equal the one that
 * the method got, so the JSON of the state shows no change. The state must be stored anyway, or indexes would miss the field.
 *
 * Such fields become accessors. A proxy would fail in `structuredClone`.
 */

import { hasFields, isAlike, partOf } from "../values/parts.ts";

/** Returns a function that tells whether a field of `state` that differs from `stored` has been assigned since. */
export function watchAssignments(state: object, stored: unknown): () => boolean {
  const setters: { holder: object; name: string; set: unknown }[] = [];
  let isAssigned = false;
  function watch(holder: object, storedHolder: unknown): void {
    for (const name of Object.keys(holder)) {
      let value = partOf(holder, name);
      const storedPart = partOf(storedHolder, name);
      if (isAlike(value, storedPart)) continue;
      if (hasFields(value)) watch(value, storedPart);
      const set = (given: unknown): void => {
        value = given;
        isAssigned = true;
      };
      Object.defineProperty(holder, name, { get: () => value, set });
      setters.push({ holder, name, set });
    }
  }
  watch(state, stored);
  // A field that is deleted and then assigned has lost its setter.
  return () =>
    isAssigned ||
    setters.some(
      ({ holder, name, set }) => Reflect.getOwnPropertyDescriptor(holder, name)?.set !== set,
    );
}
