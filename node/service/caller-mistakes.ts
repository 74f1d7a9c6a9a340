/**
 * Finds the caller's mistake behind an error of a method without schemas. The text of the error stays private, because
 * it may repeat stored data.
 */

import { wrongArgument } from "../../client/objects/checked-arguments.ts";
import type { AnyKind } from "../../client/objects/kind.ts";
import { NoJson } from "../../client/objects/stored-json.ts";
import { badArgument, KvError } from "../../client/values/error.ts";
import type { AskedCall } from "../../server/store/objects.ts";

/** A `bad_request`. Null if nothing points to the arguments. */
export function mistakeBehind(error: unknown, kind: AnyKind, asked: AskedCall): KvError | null {
  const { method, args } = asked;
  if (!Object.hasOwn(kind.methods, method) || Object.hasOwn(kind.args ?? {}, method)) return null;
  const label = `${kind.name}.${method}`;
  // The length of a function counts `self`, and the parameters before the first default value.
  const parameters = (kind.methods[method]?.length ?? 0) - 1;
  const issue = issueIn(error);
  if (args.length < parameters && (issue !== null || comesFromUndefined(error))) {
    return wrongArgument(label, args.length, "it is missing, and the method has failed without it");
  }
  if (issue === null || args.length === 0) return null;
  const { expected } = issue;
  const problem = `a schema in the method expects ${typeof expected === "string" ? expected : "another value"}`;
  // Valibot's issues have the rejected value, and Zod's do not.
  const places = [...args.keys()].filter((at) => args.length === 1 || args[at] === issue.input);
  if (places[0] !== undefined && places.length === 1)
    return wrongArgument(label, places[0], problem);
  return badArgument(`an argument of ${label}: ${problem}`, "args", { outcome: "not_applied" });
}

/** A missing argument becomes `NaN` or `undefined` in the data, or the method reads one of its fields. */
const comesFromUndefined = (error: unknown): boolean =>
  error instanceof TypeError || (KvError.is(error, "internal") && error.cause instanceof NoJson);

interface ThrownIssue {
  readonly expected?: unknown;
  readonly input?: unknown;
}

/** The first issue of an error that `parse` of Zod or Valibot has thrown. */
function issueIn(error: unknown): ThrownIssue | null {
  const { name, issues } = (error ?? {}) as { readonly name?: unknown; readonly issues?: unknown };
  const isOfSchema = name === "ZodError" || name === "$ZodError" || name === "ValiError";
  return isOfSchema && Array.isArray(issues)
    ? ((issues[0] as ThrownIssue | undefined) ?? null)
    : null;
}
