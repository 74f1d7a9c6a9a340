/**
 * A read shows the fields of `initial` that a stored state lacks (`stored-state.ts`), and the queries of an index follow the read.
 *
 * The nodes apply the default of a plain top-level field. All other defaults are hidden (`indexes/hidden-defaults.ts`), because
 * `migrate` may give another value, and a method may have deleted a nested field.
 */

import { takesDefaults, type DefaultSource } from "../indexes/hidden-defaults.ts";
import { fieldAt, hasField, indexedAt } from "../indexes/stored-fields.ts";
import type { Defaults } from "../wire/query.ts";
import type { Kind } from "./kind.ts";

export function stateDefaults({
  initial,
  version,
  migrate,
}: Pick<Kind, "initial" | "version" | "migrate">): DefaultSource {
  const isHidden = (field: string): boolean => migrate !== undefined || /\.|\[\]/.test(field);

  /** The places at which a read adds a missing part. Only a kind with a version adds nested fields. */
  function addedPaths(field: string): string[] {
    const names = field.replace(/\[\].*/, "").split(".");
    const paths = names.map((_, at) => names.slice(0, at + 1).join("."));
    return version === undefined ? paths.slice(0, 1) : paths;
  }

  return {
    of(fields, { hidden }): Defaults {
      const plain = fields.filter((field) => hasField(initial, field) && !isHidden(field));
      const defaults = Object.fromEntries(plain.map((field) => [field, indexedAt(initial, field)]));
      return {
        ...(plain.length > 0 && takesDefaults(fields) && { defaults }),
        ...(hidden.length > 0 && { unknownDefaults: [...new Set(hidden.flatMap(addedPaths))] }),
      };
    },
    hidingOf: (field) => (hasField(initial, field) && isHidden(field) ? "default" : undefined),
    mayShow(field, json) {
      // To find a missing array, the nodes read all keys.
      if (field.includes("[]")) return (fieldAt(initial, field) as unknown[]).includes(json);
      return migrate !== undefined || indexedAt(initial, field) === json;
    },
  };
}
