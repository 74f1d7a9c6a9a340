/** The options that say when a key ends: `ttl`, `expiresAt` and `lease`. A key has at most one of them. */

import { optionsAtCall, type PutOptions } from "../requests/options.ts";
import { ttlText } from "../requests/request-parts.ts";
import { dateMsOf, type ExpiryDate } from "../values/date.ts";
import { badArgument } from "../values/error.ts";
import type { Duration } from "../values/time.ts";

export type Lifetime = Pick<PutOptions, "ttl" | "expiresAt" | "lease">;

/** Programs without types pass null for an option that they do not set. */
const isSet = <T>(option: T | null | undefined): option is T =>
  option !== undefined && option !== null;

/** Does what `optionsAtCall` does, and converts `expiresAt` to milliseconds. */
export function datedOptionsAtCall<T extends Lifetime>(method: "put" | "update", options: T): T {
  const copy = optionsAtCall(options);
  const { ttl, expiresAt, lease } = options;
  if (expiresAt === undefined) return copy;
  if (expiresAt === null) return { ...copy, expiresAt: undefined };
  const other = isSet(ttl) ? "ttl" : method === "put" && isSet(lease) ? "lease" : null;
  if (other === null) return { ...copy, expiresAt: dateMsOf(expiresAt) };
  const detail = `\`expiresAt\` has no effect beside \`${other}\`; give one of them`;
  throw badArgument(detail, "expiresAt", { outcome: "not_applied" });
}

/** The `ttl` of a put, for a query or JSON. */
export const putTtlText = (ttl: Duration | undefined): string | undefined =>
  ttl === "keep" ? ttl : ttlText(ttl);

/** The fields `ttl` and `expiresAt` in the JSON of an operation. */
export function lifetimeJson(operation: {
  readonly op: "put" | "touch";
  readonly ttl?: Duration | null;
  readonly expiresAt?: ExpiryDate | null | undefined;
  readonly lease?: number;
}): object {
  const { op, ttl, expiresAt, lease } = operation;
  if (isSet(expiresAt)) {
    if (ttl === undefined && !isSet(lease)) return { expiresAt: dateMsOf(expiresAt) };
    const detail = `\`expiresAt\` and \`${ttl === undefined ? "lease" : "ttl"}\` are both given; give one of them`;
    throw badArgument(detail, "expiresAt", { outcome: "not_applied" });
  }
  if (op === "touch") return { ttl: ttl === null ? "none" : ttlText(ttl) };
  return { ttl: putTtlText(ttl as Duration | undefined) };
}
