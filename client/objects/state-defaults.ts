/**
 * A read shows the fields of `initial` that a stored state lacks (`stored-state.ts`), and an index must not miss such a state.
 *
 * The nodes cannot apply these defaults: a method may have deleted a nested field, and a newer state gets no default. So they all
 * count as hidden (`indexes/hidden-defaults.ts`). `migrated-fields.ts` checks the values of `migrate`.
 */

import type { DefaultSource } from "../indexes/hidden-defaults.ts";
import { fieldAt, hasField, indexedAt, isFinal } from "../indexes/stored-fields.ts";
import type { Kind } from "./kind.ts";

export function stateDefaults(
  kind: Pick<Kind, "initial" | "version" | "finalFields">,
): DefaultSource {
  const { initial, version } = kind;

  /** The places at which a read adds a missing part. Only a kind with a version adds nested fields. */
  function addedPaths(field: string): string[] {
    const names = field.replace(/\[\].*/, "").split(".");
    const paths = names.map((_, at) => names.slice(0, at + 1).join("."));
    return version === undefined ? paths.slice(0, 1) : paths;
  }

  return {
    of: (_, { hidden }) =>
      hidden.length > 0 ? { unknownDefaults: [...new Set(hidden.flatMap(addedPaths))] } : {},
    hidingOf: (field) =>
      hasField(initial, field) && !isFinal(kind, field) ? "default" : undefined,
    mayShow(field, json) {
      // To find a missing array, the nodes read all keys.
      if (field.includes("[]")) return (fieldAt(initial, field) as unknown[]).includes(json);
      return indexedAt(initial, field) === json;
    },
  };
}
