/** Indexes in messages and in the output of commands. */

import {
  definitionsBytesMax,
  fieldIndexesMax,
  indexElementsMax,
  overlappingIndexesMax,
  type FieldIndexDefinition,
} from "../state/field-index.ts";
import { counted } from "../../../store/format/counted.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";
import type { IndexStatus } from "./index-port.ts";
import { shellWord } from "../../../store/format/shell-word.ts";

/** The definition as the words of a command at the prompt. */
export const definitionText = ({ prefix, fields, flat, unique }: FieldIndexDefinition): string =>
  `${renderKey(prefix)} ${renderKey(fields.join())}${flat ? " --flat" : ""}${unique ? " --unique" : ""}`;

/** The command for a shell that creates the index. */
export function creationCommand(
  { prefix, fields, flat, unique }: FieldIndexDefinition,
  keyspace?: string,
): string {
  const words = [prefix, fields.join()];
  const flags = [
    ...(flat ? ["--flat"] : []),
    ...(unique ? ["--unique"] : []),
    ...(keyspace === undefined ? [] : ["--keyspace", keyspace]),
  ];
  const hasDash = words.some((word) => word.startsWith("-"));
  const all = hasDash ? [...flags, "--", ...words] : [...words, ...flags];
  return `kv index create ${all.map(shellWord).join(" ")}`;
}

/** The end of an error message. A message has one line, so a line feed becomes `$'\n'`. */
export const creationAdvice = (definition: FieldIndexDefinition, keyspace?: string): string =>
  `an admin can run: ${creationCommand(definition, keyspace).split("\n").join("'$'\\n''")}`;

const pauseTexts = {
  quota: "paused until the data is below its quota",
  disk: "paused until the disks have space",
};

function blockedText({
  key,
  holder,
  inexact,
  uncomparable,
}: NonNullable<IndexStatus["blocked"]>): string {
  if (uncomparable !== undefined)
    return `${renderKey(key)} has an array or an object at ${renderKey(uncomparable)}, but a unique index compares only fields such as tags[] or address.city`;
  if (holder !== undefined && inexact === true)
    return `${renderKey(key)} and ${renderKey(holder)} have numbers that are too large to compare, so store them as text`;
  if (holder !== undefined) return `${renderKey(key)} has the same value as ${renderKey(holder)}`;
  return `${renderKey(key)} has more than ${indexElementsMax} elements, or too many levels`;
}

export const blockedAdvice = "correct the value, and create the index again";

export function stateText({ state, paused, blocked }: IndexStatus): string {
  if (blocked !== undefined && state === "blocked") return `blocked (${blockedText(blocked)})`;
  if (state === "incomplete") return "incomplete (create or delete it again)";
  return paused === undefined ? state : `${state} (${pauseTexts[paused]})`;
}

export function progressText(status: IndexStatus): string {
  const { entries, skipped, builtThrough } = status;
  const parts = [stateText(status), counted(entries, "entry", "entries")];
  if (skipped > 0) parts.push(`${counted(skipped, "value", "values")} skipped (no JSON object)`);
  if (builtThrough !== undefined) parts.push(`now at ${renderKey(builtThrough)}`);
  return parts.join(", ");
}

export const limitTexts = {
  earlierCount: `more indexes need the feature release-3, which allows ${fieldIndexesMax}; upgrade all nodes and end the hold, or delete an index first`,
  bytes: `the definitions of all indexes of a keyspace can have at most ${definitionsBytesMax} bytes; delete an index first, or use shorter prefixes and fields`,
  count: `a keyspace can have at most ${fieldIndexesMax} indexes; delete one first`,
  overlap: `a key can be under the prefixes of at most ${overlappingIndexesMax} indexes; delete one of them first`,
  dropped: "too many deleted indexes still have entries; retry when fewer indexes are dropping",
};
