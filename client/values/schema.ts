/** Runs the schemas of Zod, Valibot, ArkType and other validators. */

import { hasTag, isError } from "../wire/realms.ts";

type Validated<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The interface of Zod, Valibot, ArkType and other validators: https://standardschema.dev */
export interface StandardSchema<T = unknown> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => Validated<T> | Promise<Validated<T>>;
    readonly types?: { readonly input: unknown; readonly output: T } | undefined;
  };
}

/** Returns the output for an input, or throws. */
export type Check<T = unknown> = (value: unknown) => T;

/** Some schemas are functions too. */
export const isSchema = (given: unknown): given is StandardSchema =>
  (given as Partial<StandardSchema> | null | undefined)?.["~standard"] !== undefined;

export function checkOf<T>(given: StandardSchema<T> | Check<T>): Check<T> {
  if (!isSchema(given)) return (value) => atOnce(given(value));
  return (value) => {
    const result = validatedBy(given, value);
    if (result === null) throw new TypeError(`the schema ${promiseProblem}`);
    if (result.issues === undefined) return result.value;
    throw new TypeError(result.issues.map(issueText).join("; "));
  };
}

function atOnce<T>(output: T): T {
  if (!hasTag(output, "[object Promise]")) return output;
  // Without this handler, the runtime would report a rejection of the promise as unhandled.
  (output as Promise<unknown>).catch(() => {});
  throw new TypeError("the schema validates asynchronously; use synchronous checks");
}

/** Follows "the schema" in the message about a schema that has returned a promise. */
export const promiseProblem =
  "validates asynchronously, or one of its checks has thrown an error; use synchronous checks that do not throw";

/** Null if the schema returns a promise. Throws the error of a check that throws. */
export function validatedBy<T>(schema: StandardSchema<T>, value: unknown): Validated<T> | null {
  const result = schema["~standard"].validate(value);
  if (!("then" in result)) return result;
  // Without this handler, the runtime would report a rejection of the promise as unhandled.
  result.then(undefined, () => {});
  if (schema["~standard"].vendor === "zod") throwErrorOfZodCheck(schema, value);
  return null;
}

/** The messages of Zod 4 and Zod 3 for an asynchronous check in `safeParse`. */
const zodAsyncMessage = /during synchronous parse/;

/** Zod also returns a promise if a check throws. Its `safeParse` throws that error at once. */
function throwErrorOfZodCheck(schema: object, value: unknown): void {
  try {
    (schema as { safeParse?: (value: unknown) => unknown }).safeParse?.(value);
  } catch (error) {
    if (!(isError(error) && zodAsyncMessage.test(error.message))) throw error;
  }
}

export const namesInPath = ({ path = [] }: SchemaIssue): string[] =>
  path.map((part) => String(typeof part === "object" ? part.key : part));

function issueText(issue: SchemaIssue): string {
  const names = namesInPath(issue);
  return names.length === 0 ? issue.message : `${names.join(".")}: ${issue.message}`;
}
