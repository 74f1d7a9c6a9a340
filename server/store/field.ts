/**
 * A field is a valibot schema. One field can be read from a JSON body, from a path, from a query and from the words of
 * a command. The message of a schema says which values are valid, and follows "use" in an error:
 *
 *     const limit = v.message(v.pipe(v.number(), v.minValue(1)), "a number from 1 on");
 *     // `limit` is 0; use a number from 1 on
 *
 * `Traits` has what a schema cannot say: how a value is sent, and how a command names it.
 */

import * as v from "valibot";
import { index, nodeId, nodeIdMax, term } from "../raft/entry.ts";
import { badRequest, invalidValue, type Failure, type Result } from "./failure.ts";

export type Field<T = unknown> = v.GenericSchema<unknown, T>;

/** Fields by name. */
export type FieldSet = Readonly<Record<string, Field>>;

export type ValuesOf<Set extends FieldSet> = {
  readonly [Name in keyof Set]: v.InferOutput<Set[Name]>;
};

export type ValueOf<Schema extends Field> = Readonly<v.InferOutput<Schema>>;

/** The error and the correction for a word or a flag of a command. */
export type WordProblem = readonly [detail: string, advice: string];

/** A command as the messages about its words name it. */
export interface CommandForm {
  /** Such as `job back`. */
  readonly name: string;
  /** Such as `job back QUEUE TOKEN`. */
  readonly usage: string;
  readonly example: string;
  /** The advice that lists the actions of the command. */
  readonly actions: string;
}

export interface Traits<T = never> {
  /** The name of the schema in the OpenAPI document. */
  readonly component?: string;
  /** Replaces the JSON Schema that follows from the schema. */
  readonly jsonSchema?: object;
  /** Turns a value into what the schema reads. Default: the value itself. */
  readonly toWire?: (value: T) => unknown;
  /** Turns the text of a parameter or a word into what the schema reads. Default: by the type of the schema. */
  readonly fromText?: (text: string) => unknown;
  /** In a path: the regular expression of the segment, or `rest` for all that follows. Default: any segment. */
  readonly segment?: string;
  /** In a path: the segment is percent-encoded. */
  readonly isEncoded?: boolean;
  /** In a path: reads the value from the whole path, in place of the schema. */
  readonly fromPath?: (path: string) => Result<{ readonly value: unknown }>;
  /** In a path: an invalid value is reported before a method that the path does not support. */
  readonly isCheckedFirst?: boolean;
  /** In the headers: the request must have it. */
  readonly isRequired?: boolean;
  /** The name of the value in usage texts, such as `TIME`. A flag without one takes no value. */
  readonly label?: string;
  /** A word of this kind gets the checks of keys, or stays bytes. Completion offers keys for `key` and `prefix`. */
  readonly word?: "key" | "prefix" | "name" | "bytes";
  /** Completion offers these words as the value. */
  readonly offeredWords?: readonly string[];
  /** A flag or a parameter may be given several times, and a word takes all words that follow. The schema gets an array. */
  readonly isRepeated?: boolean;
  /** Replaces the message of the schema in commands. */
  readonly wordForm?: string;
  /** The error for a word that is missing or wrong. The next two are for one of these cases. */
  readonly badWord?: (command: CommandForm) => WordProblem;
  readonly missingWord?: (command: CommandForm) => WordProblem;
  readonly wrongWord?: (command: CommandForm, text: string) => WordProblem;
}

/** Returns `schema` with these traits, in addition to those that it has. */
export function withTraits<Schema extends Field>(
  schema: Schema,
  traits: Traits<v.InferOutput<Schema>>,
): Schema {
  // The converter to JSON Schema looks only at the steps of a pipe, and would miss these traits. The checks stay.
  const isWhole = traits.component !== undefined || traits.jsonSchema !== undefined;
  const { pipe: _, ...whole } = schema as Schema & { readonly pipe?: unknown };
  return { ...(isWhole ? (whole as Schema) : schema), traits: { ...ownTraits(schema), ...traits } };
}

export const ownTraits = (schema: object): Traits<unknown> =>
  (schema as { readonly traits?: Traits<unknown> }).traits ?? {};

/** Each request asks for the traits of all its fields. */
const knownTraits = new WeakMap<Field, Traits<unknown>>();

/** The traits of a field, also if it is optional. */
export function traitsOf(field: Field): Traits<unknown> {
  let traits = knownTraits.get(field);
  if (traits === undefined) {
    traits = { ...("wrapped" in field && traitsOf(field.wrapped as Field)), ...ownTraits(field) };
    knownTraits.set(field, traits);
  }
  return traits;
}

export const isOptional = (field: Field): boolean =>
  field.type === "optional" || field.type === "nullish";

/** Adds the description for the OpenAPI document. */
export const documented = <Schema extends Field>(schema: Schema, text: string): Schema =>
  v.pipe(schema, v.description<v.InferOutput<Schema>, string>(text)) as unknown as Schema;

/** A field that may be left out, with its description. */
export const optionalField = <Schema extends Field>(schema: Schema, text: string) =>
  documented(v.optional(schema), text);

/** Names a schema in the OpenAPI document. Generated clients name a class after it. */
export const component = <Schema extends Field>(name: string, schema: Schema): Schema =>
  withTraits(schema, { component: name });

/** An object with a name in the OpenAPI document. */
export const namedObject = <const Entries extends v.ObjectEntries>(
  name: string,
  entries: Entries,
) => component(name, v.object(entries));

/** An object that may have more fields in an answer. Its type has only the named ones, so that a typo is an error. */
export const openObject = <const Entries extends v.ObjectEntries>(entries: Entries) =>
  v.looseObject(entries) as Field<v.InferOutput<v.ObjectSchema<Entries, undefined>>>;

/** The error for a word that a command lacks. `advice` selects what follows it. */
export const needsWord =
  (what: string, advice: "example" | "actions" = "example") =>
  ({ name, example, actions }: CommandForm): WordProblem => [
    `${name} needs ${what}`,
    advice === "example" ? `for example: ${example}` : actions,
  ];

/** A field whose value `parse` makes of the input. `parse` returns null for an invalid input. */
export function parsedBy<Input, T>(
  input: Field<Input>,
  parse: (input: Input) => T | null,
  form: string,
): Field<T> {
  const transform = v.rawTransform<Input, T>(({ dataset, addIssue, NEVER }) => {
    const value = parse(dataset.value);
    if (value === null) addIssue();
    return value ?? NEVER;
  });
  return v.message(v.pipe(input, transform), form);
}

/** Carries a failure through valibot, which does not tell a check the name of its field. */
class OwnFailure {
  readonly of: (field: string) => Failure;

  constructor(of: OwnFailure["of"]) {
    this.of = of;
  }
}

/** A check in a pipe whose failure has its own code or wording. */
export const refusedIf = <T>(
  isWrong: (value: T) => boolean,
  failure: (field: string, value: T) => Failure,
) =>
  v.rawCheck<T>(({ dataset, addIssue }) => {
    if (!dataset.typed || !isWrong(dataset.value)) return;
    addIssue({ input: new OwnFailure((field) => failure(field, dataset.value)) });
  });

/** Null unless the issue comes from `refusedIf`. */
export const ownFailureIn = ({ input }: v.GenericIssue, name: string): Failure | null =>
  input instanceof OwnFailure ? input.of(name) : null;

/** The first problem is the answer. */
export const firstIssue = { abortEarly: true } as const;

/** Checks one value of a request. `shown` is the value as the client has sent it. */
export function valueOfField<T>(
  field: Field<T>,
  name: string,
  input: unknown,
  shown = input,
): Result<{ readonly value: T }> {
  const checked = v.safeParse(field, input, firstIssue);
  if (checked.success) return { ok: true, value: checked.output };
  const [issue] = checked.issues;
  const own = ownFailureIn(issue, name);
  if (own !== null) return own;
  if (shown === undefined) return badRequest(`\`${name}\` is missing; use ${issue.message}`, name);
  return invalidValue(name, shown, issue.message);
}

/** Checks the text of a segment or a parameter. */
export const valueOfText = <T>(field: Field<T>, name: string, text: string | undefined) =>
  valueOfField(field, name, text === undefined ? text : inputOfText(field, text), text);

/** Turns text into what the schema of `field` reads. Text that fits no type stays text, and the schema rejects it. */
export function inputOfText(field: Field, text: string): unknown {
  const { fromText } = ownTraits(field);
  if (fromText !== undefined) return fromText(text);
  if ("wrapped" in field) return inputOfText(field.wrapped as Field, text);
  if (field.type === "number") return /^\d{1,16}$/.test(text) ? Number(text) : text;
  if (field.type !== "boolean") return text;
  return text === "" || text === "true" ? true : text === "false" ? false : text;
}

// ------------------------------------------------------------------ numbers and lists

export const countField = (
  min = 0,
  max = Number.MAX_SAFE_INTEGER,
  form = `a whole number from ${min} to ${max}`,
) => v.message(v.pipe(v.number(), v.integer(), v.minValue(min), v.maxValue(max)), form);

/** A number from 1 on. As text, it has no leading zero. */
export const positiveField = (form: string, max = Number.MAX_SAFE_INTEGER) =>
  withTraits(countField(1, max, form), {
    fromText: (text) => (/^[1-9]\d{0,15}$/.test(text) ? Number(text) : text),
  });

/** A revision, a count or a time in an answer. */
export const natural = countField();

export const indexField = v.pipe(natural, v.transform(index));
export const termField = v.pipe(natural, v.transform(term));
export const nullableText = v.nullable(v.string());

export const nodeIdField = withTraits(
  v.pipe(positiveField("the id of a node, a number from 1 on", nodeIdMax), v.transform(nodeId)),
  { label: "ID" },
);

/** An array in an answer that the store gives as a read-only one. */
export const frozenList = <Element extends Field>(element: Element) =>
  v.pipe(v.array(element), v.readonly());
