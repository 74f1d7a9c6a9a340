/** Reads the words and flags of a declared command by its fields. */

import { flagNameOf } from "../../server/store/format/flag-name.ts";
import * as v from "valibot";
import type { DeclaredCommand, Family } from "../../server/api/operations/command.ts";
import {
  firstIssue,
  inputOfText,
  isOptional,
  ownFailureIn,
  traitsOf,
  type CommandForm,
  type Field,
  type WordProblem,
} from "../../server/store/field.ts";
import { renderKey, shorten } from "../../server/store/format/terminal-text.ts";
import type { RequestedTransaction } from "../../server/api/operations/requested-transaction.ts";
import { commandUsage, type FamilyUsage } from "./family-usage.ts";
import { WordArguments, type GivenFlags } from "./word-arguments.ts";
import type { Problem } from "./words.ts";
import { flagAdvice } from "./misspellings.ts";

/** A declared command with the values of its fields. */
export interface DeclaredQuestion {
  readonly name: "declared";
  readonly family: Family;
  readonly command: DeclaredCommand;
  readonly values: Readonly<Record<string, unknown>>;
}

export type ParsedWords = { readonly ok: true; readonly command: DeclaredQuestion } | Problem;
type ReadValue = { readonly ok: true; readonly value: unknown } | Problem;

/** Parses the words and flags of a shell command, such as `kv put key value`. */
export function parseWords(
  usage: FamilyUsage,
  words: readonly (string | Uint8Array)[],
  flags: GivenFlags,
): ParsedWords {
  return parseDeclared(WordArguments.ofShell(usage, words, flags), usage.family);
}

/** Adds the transaction to the command `txn`. */
export const withTransaction = (
  question: DeclaredQuestion,
  transaction: RequestedTransaction,
): DeclaredQuestion => ({ ...question, values: { ...question.values, transaction } });

export function parseDeclared(words: WordArguments, family: Family): ParsedWords {
  const name = family.family;
  const { commands } = words.usage;
  const [action = family.defaultAction] = words.texts();
  const command = commands.find((each) => each.name === name || each.name === `${name} ${action}`);
  const forms = Object.values(words.usage.actions).map(({ usage }) => usage.slice(name.length + 1));
  const actions = `the actions are: ${forms.join(", ")}`;
  if (command === undefined) {
    const { wrongAction = () => `${name} has no such action` } = family;
    const detail = action === undefined ? `${name} needs an action` : wrongAction(action);
    return words.problem(0, [detail, actions]);
  }
  const { example = family.example } = command;
  const usage = commandUsage(command);
  const reader = new CommandReader(words, command, { name: command.name, usage, example, actions });
  const values = reader.read(family);
  if (!values.ok) return values;
  const typed = command.onlyShows?.(values.value) ? { ...command, isWrite: false } : command;
  return { ok: true, command: { name: "declared", family, command: typed, values: values.value } };
}

class CommandReader {
  readonly #words: WordArguments;
  readonly #command: DeclaredCommand;
  readonly #form: CommandForm;
  /** The fields that are words. */
  readonly #names: readonly string[];
  /** The position of the first word after the action. */
  readonly #first: number;

  constructor(words: WordArguments, command: DeclaredCommand, form: CommandForm) {
    this.#words = words;
    this.#command = command;
    this.#form = form;
    this.#names = command.words ?? [];
    this.#first = command.name === words.name ? 0 : 1;
  }

  read(family: Family): { readonly ok: true; readonly value: Record<string, unknown> } | Problem {
    const stray = this.#strayFlag();
    if (stray !== null) return stray;
    const values: Record<string, unknown> = {};
    for (const [at, name] of this.#names.entries()) {
      const read = this.#word(this.#field(name), this.#first + at);
      if (!read.ok) return read;
      values[name] = read.value;
    }
    const extra = this.#extraWord(family);
    if (extra !== null) return extra;
    for (const name of Object.keys(this.#command.flags ?? {})) {
      const read = this.#flag(this.#field(name), flagNameOf(name));
      if (!read.ok) return read;
      values[name] = read.value;
    }
    const wrong = this.#command.check?.(values) ?? null;
    if (wrong === null) return { ok: true, value: values };
    if (wrong.at === undefined) return this.#words.problem(Infinity, wrong.problem);
    const at = this.#names.indexOf(wrong.at);
    return at < 0
      ? this.#words.wrongFlag(flagNameOf(wrong.at), wrong.problem)
      : this.#words.problem(this.#first + at, wrong.problem);
  }

  #field(name: string): Field {
    return this.#command.fields[name] as Field;
  }

  /** A flag of another action of the family. */
  #strayFlag(): Problem | null {
    const own = Object.keys(this.#command.flags ?? {}).map(flagNameOf);
    const flag = [...this.#words.flags.keys()].find((each) => !own.includes(each));
    if (flag === undefined) return null;
    const owner = this.#words.usage.flagOwner;
    const advice = owner === undefined ? "remove it" : `use it with ${owner}`;
    return this.#words.wrongFlag(flag, [`${this.#form.name} has no flag --${flag}`, advice]);
  }

  #extraWord({ extraWord }: Family): Problem | null {
    if (this.#names.some((name) => traitsOf(this.#field(name)).isRepeated)) return null;
    const count = this.#first + this.#names.length;
    const { withProgram } = this.#command;
    const extra = this.#words.texts()[count];
    if (withProgram !== undefined && extra === "--") return this.#words.problem(count, withProgram);
    const advice = flagAdvice(this.#form.name, extra ?? "");
    if (advice !== null)
      return this.#words.problem(count, [
        `put has no option ${extra}`,
        `nothing was stored; ${advice}`,
      ]);
    const isUsual = extraWord === undefined || extra === undefined || extra.startsWith("--");
    return isUsual ? this.#words.tooMany(count) : this.#words.problem(count, extraWord(this.#form));
  }

  #word(field: Field, position: number): ReadValue {
    const words = this.#words;
    const { word, label = "", isRepeated, wordForm, badWord, ...own } = traitsOf(field);
    const { missingWord = badWord, wrongWord = badWord } = own;
    const form = this.#form;
    if (!words.has(position)) {
      if (isOptional(field)) return { ok: true, value: v.parse(field, undefined) };
      const problem = [`${form.name} needs ${label}`, `usage: ${form.usage}`] as const;
      return this.#words.problem(position, missingWord?.(form) ?? problem);
    }
    if (word === "bytes") return { ok: true, value: words.bytes(position) };
    const texts = words.texts().slice(position, isRepeated ? undefined : position + 1);
    const key =
      word === undefined ? "" : word === "key" ? words.keyAt(position) : words.text(position);
    if (typeof key !== "string") return key;
    const input = isRepeated ? texts : inputOfText(field, texts[0] ?? "");
    return checked(field, input, (issue) => {
      const at = isRepeated ? Number(issue.path?.[0].key ?? 0) : 0;
      const text = texts[at] ?? "";
      const mayBeFlag = isOptional(field) && /^--[a-z]/.test(text);
      const unknownFlag = mayBeFlag ? words.tooMany(position + at) : null;
      if (unknownFlag !== null) return unknownFlag;
      const problem = problemOf(issue, { text, name: label, wordForm });
      return this.#words.problem(position + at, wrongWord?.(form, text) ?? problem);
    });
  }

  #flag(field: Field, flag: string): ReadValue {
    const given = this.#words.flags.get(flag);
    if (given === undefined && !isOptional(field)) return { ok: true, value: undefined };
    const { isRepeated, wrongWord, wordForm } = traitsOf(field);
    const text = String(given);
    const input =
      typeof given !== "string" ? given : isRepeated ? text.split("\0") : inputOfText(field, text);
    return checked(field, input, (issue) => {
      const problem = problemOf(issue, { text, name: `--${flag}`, wordForm });
      return this.#words.wrongFlag(flag, wrongWord?.(this.#form, text) ?? problem);
    });
  }
}

function checked(
  field: Field,
  input: unknown,
  problem: (issue: v.GenericIssue) => Problem,
): ReadValue {
  const result = v.safeParse(field, input, firstIssue);
  return result.success ? { ok: true, value: result.output } : problem(result.issues[0]);
}

interface WrongWord {
  readonly text: string;
  readonly name: string;
  readonly wordForm: string | undefined;
}

/** A check with a failure of its own has no form to suggest. Its remedy follows the last semicolon. */
function problemOf(issue: v.GenericIssue, { text, name, wordForm }: WrongWord): WordProblem {
  const own = wordForm === undefined ? ownFailureIn(issue, name) : null;
  if (own === null) return invalid(text, name, wordForm ?? issue.message);
  const [, what = own.detail, advice = "use another value"] =
    /^(.*); (.*)$/s.exec(own.detail) ?? [];
  return [what, advice];
}

const invalid = (text: string, name: string, form: string): WordProblem => [
  `${renderKey(shorten(text))} is not a valid ${name}`,
  `use ${form}`,
];
