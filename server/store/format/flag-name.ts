/** The name of the flag for a field of a command. */

export const flagNameOf = (field: string): string =>
  field.replaceAll("_", "-").replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
