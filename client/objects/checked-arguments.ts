/** The arguments of methods as JSON, and their check by the schemas of a kind. */

import { parseJson } from "../wire/users-json.ts";
import { isError } from "../wire/realms.ts";
import { namesInPath, promiseProblem, validatedBy, type SchemaIssue } from "../values/schema.ts";
import { badArgument, KvError } from "../values/error.ts";
import { callError } from "./call-error.ts";
import type { Kind } from "./kind.ts";
import { Refusal } from "./refusal.ts";
import { storedJson } from "../values/stored-json.ts";

/** Maximum characters of a schema's message and of its path. Both may repeat the argument. */
const issueCharactersMax = 300;

/**
 * Returns the JSON of a list of arguments, without `undefined` at its end. Throws `bad_request` if JSON cannot hold an
 * argument. `label` names the method, such as `show.hold`.
 */
export const argumentsJson = (label: string, args: readonly unknown[]): string =>
  `[${jsonOfEach(label, args).join(",")}]`;

function jsonOfEach(label: string, args: readonly unknown[]): string[] {
  const count = args.findLastIndex((each) => each !== undefined) + 1;
  return Array.from({ length: count }, (_, at) => {
    const json = storedJson(args[at], ({ message }) =>
      wrongArgument(label, at, `it contains ${message}, which JSON cannot hold`),
    );
    if (json !== undefined) return json;
    throw wrongArgument(label, at, "JSON cannot hold undefined before other arguments; use null");
  });
}

/**
 * Returns the arguments that the method gets: the output of each schema for the JSON form of its argument, or `args` if the
 * method has no schemas. Throws `bad_request`. A schema may not accept its own output, so store `args` for a later call.
 */
export function checkedArguments(
  kind: Pick<Kind, "name" | "args">,
  method: string,
  args: readonly unknown[],
): readonly unknown[] {
  const schemas = Object.hasOwn(kind.args ?? {}, method) ? kind.args?.[method] : undefined;
  if (schemas === undefined) return args;
  const label = `${kind.name}.${method}`;
  const extra = args.findIndex((each, at) => at >= schemas.length && each !== undefined);
  if (extra >= 0) {
    const count = schemas.length === 1 ? "1 argument" : `${schemas.length} arguments`;
    throw wrongArgument(label, extra, `the method takes ${count}`);
  }
  const given = parseJson(argumentsJson(label, args)) as readonly unknown[];
  return schemas.map((schema, at) => {
    let result: ReturnType<typeof validatedBy>;
    try {
      result = validatedBy(schema, given[at]);
    } catch (error) {
      if (error instanceof Refusal || KvError.is(error)) throw error;
      const reason = isError(error) ? error.message : String(error);
      throw rejectedArgument(label, at, { message: `a check of its schema has thrown: ${reason}` });
    }
    if (result === null) {
      throw callError("internal", `the schema of argument ${at + 1} of ${label} ${promiseProblem}`);
    }
    if (result.issues === undefined) return result.value;
    throw rejectedArgument(label, at, result.issues[0] ?? { message: "it is invalid" });
  });
}

/** Whether the kind is known, and its schemas accept the arguments. */
export function accepts(kind: Kind | undefined, method: string, args: readonly unknown[]): boolean {
  if (kind === undefined) return false;
  try {
    checkedArguments(kind, method, args);
    return true;
  } catch {
    return false;
  }
}

function rejectedArgument(label: string, at: number, issue: SchemaIssue): KvError {
  const steps = namesInPath(issue).map((name) => (/^\d+$/.test(name) ? `[${name}]` : `.${name}`));
  const path = shortened(steps.join(""));
  const place = path === "" ? "" : `${path.replace(/^\./, "")}: `;
  return wrongArgument(label, at, place + shortened(issue.message), path);
}

const shortened = (text: string): string =>
  text.length > issueCharactersMax ? `${text.slice(0, issueCharactersMax)}…` : text;

/** `at` counts from 0, as `field` does. The message counts from 1. */
export const wrongArgument = (label: string, at: number, problem: string, path = ""): KvError =>
  badArgument(`argument ${at + 1} of ${label}: ${problem}`, `args[${at}]${path}`, {
    outcome: "not_applied",
  });
