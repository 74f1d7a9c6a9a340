/** Sends questions about access tokens, and prepares the answers for every format. */

import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import { rightsText } from "../../server/store/format/rights-text.ts";
import type { CreatedToken, Rights, TokenInfo } from "../../server/store/tokens.ts";
import { nothing, reply, type ReplyForms } from "../../server/store/format/reply-forms.ts";
import type { TokenQuestion } from "../parse/token-words.ts";
import type { Table } from "../../server/store/format/reply-forms.ts";
import { renderKey, renderLine } from "../../server/store/format/terminal-text.ts";

export async function askToken(
  { tokens }: Pick<CommandStore, "tokens">,
  question: TokenQuestion,
): Promise<ReplyForms | Failure> {
  switch (question.action) {
    case "create": {
      const answer = await tokens.create(question.asked);
      return answer.ok ? createdReply(answer) : answer;
    }
    case "list": {
      const answer = await tokens.list();
      if (!answer.ok) return answer;
      if (answer.tokens.length === 0)
        return nothing("no tokens: the cluster is open", answer.tokens);
      const lines = answer.tokens.map(tokenText);
      return reply(() => lines.join("\n"), answer.tokens, { table: () => tableOf(answer.tokens) });
    }
    case "whoami": {
      const answer = await tokens.self();
      if (!answer.ok) return answer;
      const { token } = answer;
      return token === null
        ? nothing("no token is needed here", null)
        : reply(() => tokenText(token), token);
    }
    case "revoke":
      return revoke(tokens, question.which);
  }
}

function createdReply({ token, text, waitingFor }: CreatedToken): ReplyForms {
  const { id, name, rights, expiresMs } = token;
  const remarks = [
    renderLine(`made token ${id} "${name}": ${rightsText(rights)}, until ${dayOf(expiresMs)}`),
    ...waitingText(waitingFor),
    ...wideText(rights),
  ];
  const json = { ...token, token: text, waitingFor };
  return reply(() => text, json, { remark: remarks.join("\n") });
}

/**
 * `which` is an id of 12 hex digits, or else a name, which may have several tokens. The text of a token has its id: after a
 * slip, the token in the history of the shell is not valid any more.
 */
async function revoke(
  tokens: CommandStore["tokens"],
  which: string,
): Promise<ReplyForms | Failure> {
  const name = /^kv_([0-9a-f]{12})_[\w-]{43}$/.exec(which)?.[1] ?? which;
  const ids = /^[0-9a-f]{12}$/.test(name) ? [name] : await idsOf(tokens, name);
  if ("ok" in ids) return ids;
  const revoked: string[] = [];
  const waiting = new Set<number>();
  for (const id of ids) {
    const answer = await tokens.revoke(id);
    if (!answer.ok) return answer;
    revoked.push(`revoked token ${id} "${answer.token.name}"`);
    for (const node of answer.waitingFor) waiting.add(node);
  }
  if (ids.length === 0)
    return nothing(`no token has the name ${renderKey(which)}`, { revoked: [] });
  const waitingFor = [...waiting];
  const text = [...revoked, ...waitingText(waitingFor)].join("\n");
  return reply(() => text, { revoked: ids, waitingFor });
}

async function idsOf(tokens: CommandStore["tokens"], name: string): Promise<string[] | Failure> {
  const answer: Result<{ readonly tokens: readonly TokenInfo[] }> = await tokens.list();
  return answer.ok
    ? answer.tokens.filter((each) => each.name === name).map(({ id }) => id)
    : answer;
}

const waitingText = (nodes: readonly number[]): string[] =>
  nodes.length === 0 ? [] : [`not confirmed by ${nodes.map((id) => `node ${id}`).join(", ")}`];

/** A prefix without a slash at its end probably allows more than was meant. */
function wideText({ watch = [], read = [], write = [] }: Rights): string[] {
  const wide = [...write, ...read, ...watch].filter((each) => each !== "" && !each.endsWith("/"));
  return wide.map(
    (each) => `${renderKey(each)} also allows ${renderKey(`${each}2`)}; end it with / if not`,
  );
}

const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

const tokenText = ({ id, name, rights, expiresMs }: TokenInfo): string =>
  renderLine(`${id} "${name}": ${rightsText(rights)}, until ${dayOf(expiresMs)}`);

const tableOf = (tokens: readonly TokenInfo[]): Table => ({
  header: ["id", "name", "rights", "made", "ends", "last used here"],
  rows: tokens.map(({ id, name, rights, madeMs, expiresMs, usedMs }) => [
    ...[id, name, renderLine(rightsText(rights)), dayOf(madeMs), dayOf(expiresMs)],
    usedMs === null ? "" : new Date(usedMs).toISOString().slice(0, 19),
  ]),
});
