/** The objects of this node for clients over HTTP, who must not see the errors of the methods. */

import { Buffer } from "node:buffer";
import { KvError } from "../../client/client.ts";
import type { OnceCall } from "../../client/objects/object-host.ts";
import { failureOf } from "../outbound/answers.ts";
import type { Failure } from "../../server/store/failure.ts";
import { noSuchKind, type AskedCall, type ObjectPort } from "../../server/store/objects.ts";
import { requestKeptMs, shortRequestKeptMs } from "../../server/state/keys/stored-requests.ts";
import { hasShortLife } from "../../server/store/options.ts";
import { Refusal, refusalJson } from "../../client/objects/refusal.ts";
import { mistakeBehind } from "./caller-mistakes.ts";
import type { ObjectRegistry } from "./object-registry.ts";

/** `report` gets the errors that a client does not see. */
export const objectPort = (
  registry: ObjectRegistry,
  report: (text: string) => void,
): ObjectPort => ({
  async call(asked) {
    const kind = registry.kind(asked.kind);
    if (kind === undefined) return noSuchKind(asked.kind);
    try {
      const answer = await registry.objects.call(kind, asked.id, { ...asked, once: onceOf(asked) });
      return { ok: true, result: answer.result ?? "null", revision: answer.revision };
    } catch (error) {
      const failure = failureFor(error, `${asked.kind}.${asked.method}`, report);
      // A thrown error is in the log in both cases, because the mistake is a guess.
      const mistake = failure.code === "internal" ? mistakeBehind(error, kind, asked) : null;
      return mistake === null ? failure : failureOf(mistake);
    }
  },
});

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
  if (KvError.is(error)) return failureOf(error);
  const said = error instanceof Error ? (error.stack ?? error.message) : String(error);
  report(`${label} has thrown an error: ${said}`);
  const detail = `${label} failed because of a bug in the service; see the log of the node`;
  return { ok: false, code: "internal", detail, outcome };
}
