/** Output formats. `json` prints one line for each answer. `table` concerns answers that have rows. */

export const modes = ["text", "json", "table"] as const;

export type Mode = (typeof modes)[number];
