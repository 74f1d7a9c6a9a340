/**
 * The place at which a listing continues after an empty page. It is the last key that the page has skipped.
 *
 * With a delimiter, a key as `after` means that its group is listed already. But a page can end in a group before it has found
 * a key of it. Such a place has two parts with a NUL between them, which no key has:
 *
 *   a text just before the group, in the order of the listing  NUL  the skipped key
 */

import type { ListQuery } from "../commands/command.ts";
import { afterPrefix, type KeyRange } from "../commands/key-range.ts";

type Groups = NonNullable<ListQuery["groups"]>;

const lastCodePoint = "\u{10ffff}";

/** The text with which all keys of the group of `key` begin. Null if the key is in no group. */
export function groupOf(key: string, { prefix, delimiter }: Groups): string | null {
  if (!key.startsWith(prefix)) return null;
  const at = key.indexOf(delimiter, prefix.length);
  return at < 0 ? null : key.slice(0, at + delimiter.length);
}

/** The `after` for `rest`, which a query without a result has left. Null if no page can end there. */
export function placeBefore(
  rest: KeyRange,
  { reverse, groups }: Pick<ListQuery, "reverse" | "groups">,
  mayEndInGroup: boolean,
): string | null {
  // The start is `afterKey` of the skipped key.
  const skipped = reverse ? rest.end : rest.start.slice(0, -1);
  const group = groups === null ? null : groupOf(skipped, groups);
  if (group === null) return skipped;
  // The text after such a group may lack the prefix of the listing.
  if (!mayEndInGroup || group.endsWith(lastCodePoint)) return null;
  return `${reverse ? afterPrefix(group) : justBefore(group)}\0${skipped}`;
}

/** The skipped key, if `after` is a place in a group. */
export function keyInGroupOf(after: string): string | null {
  const at = after.indexOf("\0");
  return at < 0 ? null : after.slice(at + 1);
}

function justBefore(text: string): string {
  const points = [...text];
  const last = points.pop()?.codePointAt(0) ?? 1;
  // UTF-8 has no surrogates, and keys have no NUL.
  const before = last === 0xe000 ? 0xd7ff : last - 1;
  return points.join("") + (before === 0 ? "" : String.fromCodePoint(before) + lastCodePoint);
}
