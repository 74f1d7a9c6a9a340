/** Quotes a word of a command that a message advises. */

/** Control characters must not reach a terminal. A line feed stays, because a shell removes it from the output of `printf`. */
export function shellWord(text: string): string {
  if (/^[\w/.,:-]+$/.test(text)) return text;
  const escaped = (controls: string): string => {
    const octal = [...new TextEncoder().encode(controls)]
      .map((byte) => `\\${byte.toString(8)}`)
      .join("");
    return `'"$(printf '${octal}')"'`;
  };
  return `'${text.replaceAll("'", "'\\''").replace(/(?:(?!\n)[\p{C}\p{Zl}\p{Zp}])+/gu, escaped)}'`;
}
