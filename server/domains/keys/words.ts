/** The words, the flags and the family of the commands on keys. */

import * as v from "valibot";
import type {
  CommandProblem,
  Declaration,
  DeclaredCommand,
  Family,
} from "../../api/operations/command.ts";
import { isKeyText } from "../../api/operations/common-fields.ts";
import {
  readOptionsIn,
  recencyFlags,
  type RecencyValues,
} from "../../api/operations/read-fields.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import { parsedBy, withTraits, type FieldSet } from "../../store/field.ts";
import { nothing, type ReplyForms } from "../../store/format/reply-forms.ts";
import type { ReadOptions } from "../../store/options.ts";
import { definedIn, isBackwards } from "./fields.ts";

export type KeyCommandTexts = Pick<Family, "usage" | "help" | "example" | "inShell" | "extraWord">;

/** A command on keys has no actions, so it is its own family. */
export function keyCommand<Set extends FieldSet>(
  command: DeclaredCommand<Set> & KeyCommandTexts,
): Declaration[] {
  const { name: family, usage, help, example, inShell, extraWord } = command;
  const exceptions = definedIn({ usage, inShell, extraWord });
  return [{ family, help, example, ...exceptions, subject: "key", checkWith: "get" }, command];
}

export const prefixWord = withTraits(v.string(), { label: "PREFIX", word: "prefix" });

export const keyFlag = v.optional(
  withTraits(
    parsedBy(
      v.string(),
      (text) => (isKeyText(text) ? text : null),
      `1 to ${keyBytesMax} bytes of text`,
    ),
    { label: "KEY", word: "key" },
  ),
);

export const boundFlagFields = { start: keyFlag, end: keyFlag };
export const boundFlags = { start: "Only keys from this one on", end: "Only keys before this one" };

export const boundsProblem = (bounds: Parameters<typeof isBackwards>[0]): CommandProblem | null =>
  isBackwards(bounds)
    ? { at: "end", problem: ["--end comes before --start", "give the smaller key first"] }
    : null;

/** The help of the flags for `keyReadFields`. */
export const keyReadFlags = {
  revision: "Read the data as it was at this revision",
  ...recencyFlags,
};

/** Leaves out the default level, because a request without parameters is the fastest. */
export function askedRecency(values: RecencyValues): ReadOptions {
  const { level, ...options } = readOptionsIn(values);
  return values.level === undefined && level === "linearizable" ? options : { level, ...options };
}

export const keyNotFound = (key: string): ReplyForms => nothing("not found", { key, found: false });
