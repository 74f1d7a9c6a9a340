/**
 * A *folding* is a change that a read makes to a stored text, as a schema with `toLowerCase()` does. A query names the foldings of
 * its fields, so it also finds the texts that were stored before the schema had them. No index stores a folded text.
 */

const normalForms = ["NFC", "NFD", "NFKC", "NFKD"] as const;
const cases = ["toLowerCase", "toUpperCase"] as const;
/** `stripBreaks` removes all tabs and line breaks, as a parser of URLs does. */
const trims = ["stripBreaks", "trimStart", "trimEnd"] as const;

export const foldingNames = [...normalForms, ...cases, ...trims] as const;
export type Folding = (typeof foldingNames)[number];

export const isNormalForm = (name: Folding): name is (typeof normalForms)[number] =>
  name.startsWith("NF");

/** The order of `foldings` does not matter. A change of case can undo a normal form, so the forms apply twice. */
export function folderOf(foldings: readonly Folding[]): (text: string) => string {
  const steps = [...normalForms, ...cases, ...normalForms, ...trims].filter((name) =>
    foldings.includes(name),
  );
  return (text) => steps.reduce(folded, text);
}

function folded(text: string, name: Folding): string {
  if (name === "stripBreaks") return text.replace(/[\t\n\r]/g, "");
  return isNormalForm(name) ? text.normalize(name) : text[name]();
}
