/**
 * Warnings about routine work that is due: credentials near their end, and archives or standbys that fall behind.
 * `docs/operate/monitoring.md` has their remedies.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { standbyReportMs, type StandbyReport } from "../../../store/standby.ts";
import type { TokenInfo } from "../../../store/tokens.ts";
import type { Finding, UpkeepCause } from "./findings.ts";
import { keyspacesPhrase } from "../placement/phrases.ts";

const dayMs = 86_400_000;
/** Maximum number of tokens with a line of their own. */
const tokenLinesMax = 8;

export function upkeepWarning(cause: UpkeepCause, text: string, nodes: NodeId[] = []): Finding {
  return { cause, isProblem: false, nodes, text, place: null };
}

export const instantText = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+/, "");

export interface Validity {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Null before the last tenth of the certificate's life, because an automatic renewal comes earlier. */
export function endPhraseOf({ fromMs, untilMs }: Validity, nowMs: number): string | null {
  if (untilMs - nowMs > Math.min(21 * dayMs, (untilMs - fromMs) / 10)) return null;
  const end = instantText(untilMs);
  return untilMs <= nowMs ? `has expired at ${end}` : `expires at ${end}`;
}

/** The warning about the certificate of the HTTP port. Null if its end is not near. */
export function certificateWarningOf(validity: Validity, nowMs: number): string | null {
  const end = endPhraseOf(validity, nowMs);
  const effect = validity.untilMs <= nowMs ? ", and clients refuse it" : "";
  return end && `the TLS certificate ${end}${effect}; renew it (kv cert node)`;
}

type DatedToken = Pick<TokenInfo, "name" | "madeMs" | "expiresMs">;

/** If tokens share a name, only the token that expires last counts, because it replaces the others. */
export function tokenFindings(tokens: Iterable<DatedToken>, nowMs: number): Finding[] {
  const lastByName = new Map<string, DatedToken>();
  for (const token of tokens)
    if (token.expiresMs > (lastByName.get(token.name)?.expiresMs ?? 0))
      lastByName.set(token.name, token);
  const ending = [...lastByName.values()]
    .filter((token) => isEnding(token, nowMs))
    .sort((a, b) => a.expiresMs - b.expiresMs);
  const texts = ending
    .slice(0, tokenLinesMax)
    .map(
      ({ name, expiresMs }) =>
        `the token ${name} expires at ${instantText(expiresMs)}; give its programs a new token of the same name (kv token create ${name}), or revoke it`,
    );
  if (ending.length > tokenLinesMax)
    texts.push(`${ending.length} tokens in all expire soon; see kv token list`);
  return texts.map((text) => upkeepWarning("token_expiring", text));
}

/** A token for at most a day is meant to expire. */
function isEnding({ madeMs, expiresMs }: DatedToken, nowMs: number): boolean {
  const lifeMs = expiresMs - madeMs;
  return lifeMs > dayMs && expiresMs - nowMs <= Math.min(7 * dayMs, lifeMs / 4);
}

/** A standby whose report is older counts as stopped. */
const silentMs = 3 * standbyReportMs;

type AgedReport = StandbyReport & { readonly ageMs: number };

export const standbyFindings = (reports: readonly AgedReport[]): Finding[] =>
  reports.flatMap(({ name, isPaused, lacks, ageMs }) => {
    if (isPaused) return [];
    if (ageMs > silentMs)
      return upkeepWarning(
        "standby_stopped",
        `the standby ${name} has not reported for over ${silentMs / 1_000} s; start it, or check its log and its token, or end this warning with kv standby forget ${name}`,
      );
    if (lacks.length === 0) return [];
    return upkeepWarning(
      "standby_incomplete",
      `the standby ${name} has no current copy of ${keyspacesPhrase(lacks)}; kv health of the standby says why`,
    );
  });
