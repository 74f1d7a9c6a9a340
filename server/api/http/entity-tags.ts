/** Entity tags in `If-Match` and `If-None-Match` (RFC 9110 §8.8.3, §13.1). */

/** A strong comparison never matches a weak tag. A weak comparison ignores the `W/` of a weak tag. */
export type TagComparison = "strong" | "weak";

const member = /[\t ,]*(W\/)?"([!#-~\x80-\xff]*)"[\t ]*(?:,[\t ,]*|$)/y;

/** The tags that can match, without their quotes, or `*`. Null if `text` is neither a list nor `*`. */
export function parseEntityTags(
  text: string,
  comparison: TagComparison,
): readonly string[] | "*" | null {
  if (text.trim() === "*") return "*";
  if (text === "") return null;
  const tags: string[] = [];
  member.lastIndex = 0;
  do {
    const found = member.exec(text);
    if (found === null) return null;
    const [, weak, tag = ""] = found;
    if (weak === undefined || comparison === "weak") tags.push(tag);
  } while (member.lastIndex < text.length);
  return tags;
}
