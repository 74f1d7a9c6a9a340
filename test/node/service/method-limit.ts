/** The time limit of a method is real time, so a busy machine can make a healthy run exceed a short limit. */

import type { Kind } from "../../../node/service/service.ts";
import type { Scope } from "../../e2e/scope.ts";

const hangMs = 60_000;

/** A run gets the `timeout` of its kind only if `isNextEndless` holds before it starts. Other runs get a minute. */
export function limitOnlyEndlessRuns(
  scope: Scope,
  kind: Pick<Kind, "timeoutMs">,
  isNextEndless: () => boolean,
): void {
  const { timeoutMs } = kind;
  Object.defineProperty(kind, "timeoutMs", { get: () => (isNextEndless() ? timeoutMs : hangMs) });
  scope.onEnd(() => void Object.defineProperty(kind, "timeoutMs", { value: timeoutMs }));
}
