/** The objects of this node for clients over HTTP, who must not see the errors of the methods. */

import { Buffer } from "node:buffer";
import { isError } from "../../client/wire/realms.ts";
import type { OnceCall } from "../../client/objects/object-host.ts";
import { failureOf } from "../outbound/answers.ts";
import type { Failure } from "../../server/store/failure.ts";
import {
  noSuchKind,
  type AskedCall,
  type ObjectPort,
} from "../../server/domains/objects/store/object-port.ts";
import { requestKeptMs, shortRequestKeptMs } from "../../server/state/port/stored-requests.ts";
import { hasShortLife } from "../../server/store/options.ts";
import { Refusal, refusalJson } from "../../client/objects/refusal.ts";
import { keyOfObject } from "../../client/objects/object-run.ts";
import { recordOfOnce, type DoubtedCall, type Trials } from "./guard/trials.ts";
import type { ObjectRegistry } from "./object-registry.ts";
import { wrongArgument } from "../../client/objects/checked-arguments.ts";
import type { AnyKind } from "../../client/objects/kind.ts";
import { comesFromUndefined, PrivatePath } from "../../client/objects/object-values.ts";
import { badArgument, KvError } from "../../client/values/error.ts";

/** `report` gets the errors that a client does not see. */
export const objectPort = (
  registry: ObjectRegistry,
  report: (text: string) => void,
  trials?: Trials,
): ObjectPort => ({
  async call(asked) {
    const kind = registry.kind(asked.kind);
    if (kind === undefined) return noSuchKind(asked.kind);
    try {
      const { objects } = registry;
      const call = { ...asked, once: onceOf(asked) };
      const doubted = asked.isResent === true ? doubtedCall(asked, call.once) : null;
      const answer = await (doubted === null || trials === undefined
        ? objects.call(kind, asked.id, call)
        : trials.run(doubted, () => objects.call(kind, asked.id, call)));
      return { ok: true, result: answer.result ?? "null", revision: answer.revision };
    } catch (error) {
      const label = `${asked.kind}.${asked.method}`;
      const failure = failureFor(error, label, report);
      // A thrown error is in the log in both cases, because the mistake is a guess.
      const mistake = failure.code === "internal" ? mistakeBehind(error, kind, asked) : null;
      return mistake === null ? failure : failureOf(mistake);
    }
  },
});

/** Null without an idempotency key, because only that key names a call on every node. */
const doubtedCall = ({ kind, id }: AskedCall, once: OnceCall | undefined): DoubtedCall | null =>
  once === undefined ? null : { object: keyOfObject(kind, id), record: recordOfOnce(once) };

function onceOf(asked: AskedCall): OnceCall | undefined {
  const { idempotencyKey: key, fingerprint = new Uint8Array() } = asked;
  if (key === undefined) return undefined;
  const lifeMs = hasShortLife(asked) ? shortRequestKeptMs : requestKeptMs;
  return { key, fingerprint: Buffer.from(fingerprint).toString("hex"), lifeMs };
}

function failureFor(error: unknown, label: string, report: (text: string) => void): Failure {
  const outcome = "not_applied";
  if (error instanceof Refusal) {
    const refusal = refusalJson(error);
    return {
      ok: false,
      code: "refused",
      detail: error.message,
      outcome,
      ...(refusal && { refusal }),
    };
  }
  if (KvError.is(error)) {
    if (!(error.cause instanceof PrivatePath)) return failureOf(error);
    report(`${label} has failed: ${error.message}`);
    return {
      ...failureOf(error),
      detail: `${error.cause.message}; the log of the node has its path`,
    };
  }
  const said = isError(error) ? (error.stack ?? error.message) : String(error);
  report(`${label} has thrown an error: ${said}`);
  const detail = `${label} failed because of a bug in the service; see the log of the node`;
  return { ok: false, code: "internal", detail, outcome };
}

/**
 * Finds the caller's mistake behind an error of a method without schemas. The text of the error stays private, because
 * it may repeat stored data.
 * A `bad_request`. Null if nothing points to the arguments.
 */
function mistakeBehind(error: unknown, kind: AnyKind, asked: AskedCall): KvError | null {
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
