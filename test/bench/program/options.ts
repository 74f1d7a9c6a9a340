/** Checks the options of a benchmark before any server starts. */

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

/** Splits the value of `--option` at its commas. */
export function choicesOf<Name extends string>(
  option: string,
  text: string,
  known: readonly Name[],
): Name[] {
  const chosen = text.split(",") as Name[];
  const unknown = chosen.find((name) => !known.includes(name));
  if (unknown !== undefined) refuse(`--${option} takes ${known.join(", ")}, but not "${unknown}"`);
  return chosen;
}

export function numberOf(option: string, text: string, least = 0): number {
  if (text.trim() !== "" && Number.isFinite(Number(text)) && Number(text) >= least)
    return Number(text);
  return refuse(`--${option} needs a number of at least ${least}, not "${text}"`);
}
