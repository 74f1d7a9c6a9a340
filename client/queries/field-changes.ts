/** Tells how a read can change a stored field, from the steps of its schema (`values/schema-steps.ts`). It tries no values. */

import { pathOf } from "../indexes/spellings.ts";
import { attempt } from "../values/attempt.ts";
import { jsonArgumentsOf, type Codec } from "../values/codec.ts";
import { partOf, type Path } from "../values/parts.ts";
import { readTypesOf } from "../values/read-types.ts";
import { partsOfSchema } from "../values/schema-parts.ts";
import { stepsOfSchema, type Change } from "../values/schema-steps.ts";
import { isSchema, type StandardSchema } from "../values/schema.ts";
import { folderOf, isNormalForm, type Folding } from "../wire/foldings.ts";

/** The foldings, if a read changes nothing else apart from defaults and coercions. `function` is any change that has no inverse. */
export type FieldChange = readonly Folding[] | "codec" | "function";

/** One way through the unions of a schema. */
interface Way {
  readonly changes: readonly Change[];
  /** The first schema that gets the field itself. */
  readonly first?: StandardSchema | undefined;
}

export function changeOf(codec: Codec<unknown>, field: string): FieldChange {
  const made = jsonArgumentsOf(codec);
  if (made === undefined) return "codec";
  if (made.schema === undefined) return [];
  if (!isSchema(made.schema)) return "function";
  const ways = waysAt(made.schema, pathOf(field));
  const all = new Set(ways.flatMap(({ changes }) => changes));
  if (all.has("function")) return "function";
  if (all.has("codec")) return all.size === 1 ? "codec" : "function";
  const foldings = [...all] as Folding[];
  return ways.every((way) => agrees(way, foldings)) ? foldings : "function";
}

function waysAt(schema: StandardSchema, path: Path): Way[] {
  const { branches, steps } = stepsOfSchema(schema);
  const isParent = path.length > 0;
  // The fallback of a parent replaces the field because of other parts.
  if (isParent && partsOfSchema(schema).fallsBack) return [{ changes: ["function"] }];
  let ways = branches?.flatMap((each) => waysAt(each, path)) ?? waysInParts(schema, path);
  for (const step of steps) {
    const next: Way[] = typeof step === "string" ? [{ changes: [step] }] : waysAt(step, path);
    if (next.length === 0) continue;
    ways = (ways.length > 0 ? ways : [{ changes: [] }]).flatMap(({ changes, first }) =>
      next.map((way) => ({ changes: [...changes, ...way.changes], first: first ?? way.first })),
    );
  }
  return ways;
}

function waysInParts(schema: StandardSchema, [name, ...rest]: Path): Way[] {
  if (name === undefined) return [{ changes: [], first: schema }];
  const { fields, element, otherField } = partsOfSchema(schema);
  // A lone value counts as one element.
  if (name === "[]" && element === undefined) return waysInParts(schema, rest);
  const part =
    name === "[]" ? element : (partOf(fields, name) ?? attempt(() => otherField?.(name))?.value);
  return isSchema(part) ? waysAt(part, rest) : [];
}

/** Whether the nodes see the texts of this way as a read does, if they apply `foldings`. */
function agrees({ changes, first }: Way, foldings: readonly Folding[]): boolean {
  const own = [...new Set(changes)] as Folding[];
  if (own.length === foldings.length) {
    // The nodes have their own order of foldings. A compatibility form can make new capitals and blanks.
    const [cases, forms] = [own.filter((it) => it.endsWith("Case")), own.filter(isNormalForm)];
    return (
      cases.length <= 1 && forms.length <= 1 && !own.slice(1).some((it) => it.startsWith("NFK"))
    );
  }
  const types = first && readTypesOf([first]);
  const isKept = (text: unknown) => typeof text === "string" && folderOf(foldings)(text) === text;
  return (
    types?.every(({ kind, value }) => (kind !== "string" && kind !== "date") || isKept(value)) ===
    true
  );
}
