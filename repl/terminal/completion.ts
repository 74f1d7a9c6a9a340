/** Tab completion: commands, actions, flags, keyspaces and keys. The keys come from a local read of this node. */

import type { CommandStore } from "../../server/store/command-store.ts";
import { offeredWordsAt } from "../parse/family-usage.ts";
import { commandNames, promptUsages } from "../parse/usage.ts";
import { textIfUtf8 } from "../../server/store/format/json-row.ts";
import { modes } from "../../server/store/format/mode.ts";
import { renderKey, renderKeyStart } from "../../server/store/format/terminal-text.ts";
import { splitWords } from "../parse/words.ts";

/** Maximum number of keys that are read. If there are more, their common beginning is unknown. */
export const completionKeysMax = 200;
/** A completion times out after this time, because keys wait for it. */
export const completionTimeoutMs = 300;

/** `text` replaces the line from `start` to the cursor. */
export interface Completion {
  readonly start: number;
  readonly text: string;
  /** The possible words, as they would be typed. There is one if the word is complete. */
  readonly candidates: readonly string[];
  /** There are more candidates than are listed. */
  readonly more: boolean;
}

/** `before` is the line up to the cursor. Resolves with null if nothing can be completed. */
export type Complete = (before: string) => Promise<Completion | null>;

/** The possible first words after the commands that concern only the prompt. */
const choices: Readonly<Record<string, readonly string[]>> = {
  help: commandNames,
  ".mode": modes,
  ".timing": ["on", "off"],
  ".bail": ["on", "off"],
};

const levels = ["linearizable", "lease", "local"];

/** `deadline` returns the signal that ends the wait for keys, or for the names of the keyspaces. */
export function completer(
  store: CommandStore,
  deadline: () => AbortSignal = () => AbortSignal.timeout(completionTimeoutMs),
  keyspaceNames: (signal: AbortSignal) => Promise<readonly string[]> = async () => [],
): Complete {
  return async (before) => {
    const partial = partialWord(before);
    if (partial === null) return null;
    const { start, text } = partial;
    const isKeyspace = partial.words.length === 1 && partial.words[0] === "use";
    const offered = isKeyspace
      ? ((await until(deadline(), keyspaceNames)) ?? [])
      : offeredFor(partial);
    if (offered !== "keys") {
      return choose(
        start,
        offered.filter((word) => word.startsWith(text)),
      );
    }
    const found = await keysFrom(store, text, deadline());
    if (found === null) return null;
    return choose(start, found.keys, { typed: text, more: found.more });
  };
}

function offeredFor({ words, text }: PartialWord): readonly string[] | "keys" {
  const [command] = words;
  if (command === undefined) return commandsFrom(text);
  const usage = promptUsages.get(command);
  if (usage === undefined) return [];
  const { actions, firstWord, flagOwner, family } = usage;
  if (words.length === 1) {
    if (firstWord === "key" || (firstWord === "prefix" && !text.startsWith("--"))) return "keys";
    const first = choices[command] ?? Object.keys(actions);
    if (first.length > 0) return first;
  }
  const last = words.at(-1) ?? "";
  const lastFlag = last.startsWith("--") ? usage.flags[last.slice(2)] : undefined;
  if (lastFlag?.isKey) return "keys";
  if (last === "--level") return levels;
  // Before the first letter, the value could also be a duration.
  if (/^[a-z]/.test(text)) return lastFlag?.offeredWords ?? offeredWordsAt(usage, words.length - 1);
  // Only the first action of leases, locks and elections takes flags.
  const isOther =
    family?.subject === "session" &&
    flagOwner !== undefined &&
    flagOwner !== `${command} ${words[1]}`;
  if (!text.startsWith("--") || isOther) return [];
  const flags = Object.keys(usage.flags).map((flag) => `--${flag}`);
  return flags.filter((flag) => !words.includes(flag));
}

/** Completes to the shortest command: `get` stays `get`, although `getdel` also begins with it. */
function commandsFrom(start: string): readonly string[] {
  const found = commandNames.filter((name) => name.startsWith(start));
  const whole = found.find((name) => start !== "" && found.every((each) => each.startsWith(name)));
  return whole === undefined ? found : [whole];
}

interface PartialWord {
  /** The words before the partial word. */
  readonly words: readonly string[];
  readonly start: number;
  /** The typed part of the word, without quotes and escapes. */
  readonly text: string;
}

function partialWord(before: string): PartialWord | null {
  let cut = splitWords(before);
  if (!cut.ok && cut.openQuote !== undefined) cut = splitWords(before + cut.openQuote);
  if (!cut.ok) return null;
  const words = cut.words.map((word) => textIfUtf8(word.bytes));
  if (!words.every((word) => word !== undefined)) return null;
  const last = cut.words.at(-1);
  // The closing quote that was added above is after the end of the line.
  if (last === undefined || last.end < before.length) {
    return { words, start: before.length, text: "" };
  }
  return { words: words.slice(0, -1), start: last.start, text: words.at(-1) ?? "" };
}

/** Resolves to null when `signal` aborts, also if `ask` goes on. */
function until<T>(
  signal: AbortSignal,
  ask: (signal: AbortSignal) => Promise<T>,
): Promise<T | null> {
  const timedOut = new Promise<null>((resolve) => {
    signal.addEventListener("abort", () => resolve(null), { once: true });
  });
  return Promise.race([ask(signal), timedOut]);
}

async function keysFrom(
  store: CommandStore,
  prefix: string,
  signal: AbortSignal,
): Promise<{ keys: string[]; more: boolean } | null> {
  const options = { prefix, keysOnly: true, level: "local", limit: completionKeysMax } as const;
  const answer = await until(signal, () => store.list({ ...options, signal }));
  if (answer === null || !answer.ok) return null;
  return { keys: answer.rows.map((row) => row.key), more: answer.more };
}

function choose(
  start: number,
  found: readonly string[],
  keys: { readonly typed: string; readonly more: boolean } | null = null,
): Completion | null {
  const [first] = found;
  if (first === undefined) return null;
  // Only keys need quotes.
  const shownWhole = keys === null ? (word: string) => word : renderKey;
  const candidates = found.map(shownWhole);
  const more = keys?.more ?? false;
  if (found.length === 1 && !more) {
    return { start, text: `${shownWhole(first)} `, candidates, more };
  }
  const common = keys?.more === true ? keys.typed : commonStart(found);
  return { start, text: keys === null ? common : renderKeyStart(common), candidates, more };
}

function commonStart(texts: readonly string[]): string {
  let common = [...(texts[0] ?? "")];
  for (const text of texts) {
    const characters = [...text];
    let length = 0;
    while (length < common.length && common[length] === characters[length]) length++;
    common = common.slice(0, length);
  }
  return common.join("");
}
