/**
 * Warnings about tokens near their end, and about a cluster without tokens. Only the node that gets a request knows of the use
 * of a token, so each node puts the ids into its report.
 */

import { isLongLived, type KnownToken, type TokenTable } from "../../../api/access/token-table.ts";
import type { ReplicasReport } from "../../../replica/shards/replica-report.ts";
import { defaultKeyspace } from "../../../state/catalog/catalog.ts";
import { shellWord } from "../../../store/format/shell-word.ts";
import type { KeyRights, TokenInfo } from "../../../store/tokens.ts";
import type { Finding } from "./findings.ts";
import { instantText, upkeepWarning } from "./upkeep-findings.ts";

const dayMs = 86_400_000;
/** Maximum number of tokens with a line of their own. */
const tokenLinesMax = 8;
const reportedIdsMax = 32;
const commandLengthMax = 1_000;
/** A rejection counts only briefly, because no command ends its warning. A use counts for a day, or until a revocation. */
const rejectionMs = 600_000;

type Token = Omit<TokenInfo, "usedMs">;
type TokenUse = Pick<ReplicasReport, "endingTokens" | "expiredTokens">;

export function tokenUseIn({ all, former }: TokenTable, nowMs: number): TokenUse {
  const isUsed = ({ watchCount, usedMs }: KnownToken) =>
    watchCount > 0 || nowMs - (usedMs ?? -Infinity) < dayMs;
  const ending = [...all].filter((token) => isEnding(token.stored, nowMs) && isUsed(token));
  const expired = [...former.values()].filter(
    ({ rejectedMs }) => nowMs - (rejectedMs ?? -Infinity) < rejectionMs,
  );
  const idsOf = (tokens: KnownToken[]) => tokens.slice(0, reportedIdsMax).map(({ id }) => id);
  return {
    ...(ending.length > 0 && { endingTokens: idsOf(ending) }),
    ...(expired.length > 0 && { expiredTokens: idsOf(expired) }),
  };
}

export function accessFindings(
  table: TokenTable,
  reports: readonly ReplicasReport[],
  nowMs: number,
): Finding[] {
  const tokens = Array.from(table.all, ({ info }) => info);
  const usedIds = new Set(reports.flatMap(({ endingTokens = [] }) => endingTokens));
  const expiredIds = new Set(reports.flatMap(({ expiredTokens = [] }) => expiredTokens));
  return [
    ...[...expiredIds]
      .sort()
      .slice(0, tokenLinesMax)
      .map((id) => expiredFinding(id, table)),
    ...tokenFindings(tokens, nowMs, usedIds),
    ...(table.hasClosedSentinel && !table.hasKnown ? closedFindings(reports) : []),
  ];
}

function closedFindings(reports: readonly ReplicasReport[]): Finding[] {
  if (reports.some(({ isOpenOnPurpose }) => isOpenOnPurpose)) return [];
  const text =
    "the cluster asks for a token, and has no valid token, so it rejects every client; make one on a node's machine (kv token create ops --admin --secret-file FILE)";
  return [upkeepWarning("no_tokens", text)];
}

/** A node that has started after the expiry knows only the id. */
function expiredFinding(id: string, { former }: TokenTable): Finding {
  const token = former.get(id)?.info;
  const text = `the token ${token?.name ?? id} has expired, and a program still sends it; give that program a new token${token ? ` (${renewalOf(token)})` : ""}`;
  return { ...upkeepWarning("token_expiring", text), subject: id };
}

/** If tokens share a name, the token that expires last replaces the others. A replaced token counts only while it is used. */
export function tokenFindings(
  tokens: readonly Token[],
  nowMs: number,
  usedIds: ReadonlySet<string> = new Set(),
): Finding[] {
  const lastByName = new Map<string, Token>();
  for (const token of tokens)
    if (token.expiresMs > (lastByName.get(token.name)?.expiresMs ?? 0))
      lastByName.set(token.name, token);
  const isLast = (token: Token): boolean => lastByName.get(token.name) === token;
  const ending = tokens
    .filter((token) => isEnding(token, nowMs) && (isLast(token) || usedIds.has(token.id)))
    .sort((a, b) => a.expiresMs - b.expiresMs);
  const texts = ending.slice(0, tokenLinesMax).map((token) => {
    const end = `the token ${token.name} expires at ${instantText(token.expiresMs)}`;
    return isLast(token)
      ? `${end}; give its programs a new token of the same name (${renewalOf(token)}), or revoke it`
      : `${end}, and is still used; give its programs the newer token of that name, and then revoke the old token (kv token revoke ${token.id})`;
  });
  if (ending.length > tokenLinesMax)
    texts.push(`${ending.length} tokens in all expire soon; see kv token list`);
  return texts.map((text) => upkeepWarning("token_expiring", text));
}

function isEnding(token: Pick<Token, "madeMs" | "expiresMs">, nowMs: number): boolean {
  const { madeMs, expiresMs } = token;
  return isLongLived(token) && expiresMs - nowMs <= Math.min(7 * dayMs, (expiresMs - madeMs) / 4);
}

/** The command for a token with the same rights and life. No command gives different prefixes in different keyspaces. */
function renewalOf({ name, rights, madeMs, expiresMs }: Token): string {
  const scopes = Object.entries({ [defaultKeyspace]: rights, ...rights.keyspaces })
    .map(([keyspace, own]) => ({ keyspace, flags: prefixFlags(own) }))
    .filter(({ flags }) => flags !== "");
  const prefixes = new Set(scopes.map(({ flags }) => flags));
  const hasKeyspaces = scopes.some(({ keyspace }) => keyspace !== defaultKeyspace);
  const hours = Math.ceil((expiresMs - madeMs) / 3_600_000);
  const flags = [
    ...prefixes,
    ...(hasKeyspaces ? scopes.map(({ keyspace }) => `--keyspace ${keyspace}`) : []),
    ...(["monitor", "backup", "admin"] as const).flatMap((right) =>
      rights[right] ? `--${right}` : [],
    ),
    `--ttl ${hours % 24 === 0 ? `${hours / 24}d` : `${hours}h`}`,
  ].join(" ");
  const hasCommand = prefixes.size <= 1 && !(hasKeyspaces && (rights.admin || rights.backup));
  if (!hasCommand || flags.length > commandLengthMax || flags.includes("\n"))
    return "POST /v1/tokens with the same rights";
  return `kv token create ${name.startsWith("-") ? `${flags} -- ${name}` : `${name} ${flags}`}`;
}

const prefixFlags = ({ write = [], read = [], watch = [] }: KeyRights): string =>
  Object.entries({ write, read, watch })
    .flatMap(([right, prefixes]) =>
      prefixes.map((prefix) =>
        prefix === ""
          ? `--${right}-all`
          : `--${right}${prefix.startsWith("-") ? "=" : " "}${shellWord(prefix)}`,
      ),
    )
    .join(" ");
