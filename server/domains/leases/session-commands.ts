/** The words and the family of the commands `lease`, `lock` and `election`. */

import type { Family } from "../../api/operations/command.ts";
import type { Traits } from "../../store/field.ts";

/** The traits of a required word. */
export const sessionWord = (label: string): Traits<unknown> => ({
  label,
  missingWord: ({ name, usage }) => [`${name.split(" ")[1]} needs a ${label}`, `usage: ${usage}`],
});

export const sessionFamily = (texts: Omit<Family, "subject" | "checkWith">): Family => ({
  ...texts,
  subject: "session",
  checkWith: `${texts.family} show`,
  extraWord: ({ usage }) => [
    `unexpected word after ${usage}`,
    "put quotes around a word that contains spaces",
  ],
});
