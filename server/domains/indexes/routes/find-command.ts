/** The command `find`. */

import * as v from "valibot";
import { queryLimits, type WireQuery } from "../../../../client/wire/query.ts";
import {
  ownCommand,
  type Declaration,
  type PagedListOptions,
} from "../../../api/operations/command.ts";
import { booleanField } from "../../../api/operations/common-fields.ts";
import { readOptionsIn, recencyFields, recencyFlags } from "../../../api/operations/read-fields.ts";
import { jsonContent, sendOperation } from "../../../api/operations/sending.ts";
import { index } from "../../../raft/entry.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import { withTraits, type ValuesOf } from "../../../store/field.ts";
import { rowOfJson, type JsonRow } from "../../../store/format/json-row.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";
import { parseWithUniqueNames } from "../../../store/format/unique-names.ts";
import { indexPrefixField, jsonInText } from "./fields.ts";
import { checkedQuery, runQuery } from "./query-operation.ts";

const findFields = {
  prefix: indexPrefixField,
  query: withTraits(v.string(), { label: "JSON" }),
  after: v.optional(withTraits(v.string(), { label: "CURSOR" })),
  keysOnly: v.optional(booleanField),
  ...recencyFields,
};

type FindValues = ValuesOf<typeof findFields>;

/** `check` has accepted it. */
const queryIn = ({ query }: FindValues) => jsonInText(query, parseWithUniqueNames) as WireQuery;

const send = (
  store: Pick<CommandStore, "send">,
  values: FindValues,
  query: WireQuery,
  signal?: AbortSignal,
) => sendOperation(store, runQuery, values, { signal, ...jsonContent(query) });

function pagesOf(values: FindValues): PagedListOptions {
  const query = queryIn(values);
  return {
    ...(query.limit !== undefined && { limit: query.limit }),
    after: values.after ?? query.cursor ?? null,
    keysOnly: values.keysOnly ?? false,
    async readPage(store, { after, limit = queryLimits.rows, signal }) {
      const page = { limit: Math.min(limit, queryLimits.rows), cursor: after ?? undefined };
      const sent = await send(store, values, { ...query, ...page }, signal);
      if (!sent.ok) return sent;
      const { rows, more, next = null, revision = 0, revisions } = sent.answer;
      return {
        ok: true,
        level: readOptionsIn(values).level,
        rows: (rows as unknown as JsonRow[]).map(rowOfJson),
        prefixes: [],
        more,
        last: next,
        revision: index(revision),
        ...(revisions && { revisions }),
      };
    },
  };
}

const findCommand = ownCommand({
  name: "find",
  fields: findFields,
  words: ["prefix", "query"],
  flags: { after: "continue a listing", keysOnly: "show keys without values", ...recencyFlags },
  check(values) {
    const checked = checkedQuery(queryIn(values));
    if (!checked.ok)
      return { at: "query", problem: [checked.detail, `write JSON such as '{"where":{"age":7}}'`] };
    const at = (["after", "keysOnly"] as const).find((name) => values[name]);
    if (checked.value.totals === undefined || at === undefined) return null;
    return {
      at,
      problem: ["`totals` cannot be combined with a flag for listings", "remove one of them"],
    };
  },
  isWrite: false,
  listing: (values) => (queryIn(values).totals ? undefined : pagesOf(values)),
  async run(store, values, signal) {
    const query = queryIn(values);
    const sent = await send(store, values, query, signal);
    if (!sent.ok) return sent;
    const { by, sum } = query.totals ?? {};
    const cells = <T>(group: T, count: T, total: T): T[] => [
      ...(by === undefined ? [] : [group]),
      count,
      ...(sum === undefined ? [] : [total]),
    ];
    const rows = (sent.answer.totals ?? []).map((each) =>
      cells(valueText(each.value), String(each.count), String(each.sum)),
    );
    if (rows.length === 0) return nothing("no keys", sent.answer);
    const table = () => ({ header: cells("value", "count", "sum"), rows });
    return reply(rows.map((row) => row.join("  ")).join("\n"), sent.answer, { table });
  },
});

const valueText = (value: unknown): string =>
  typeof value === "string" ? renderKey(value) : String(value);

export const queryDeclarations: readonly Declaration[] = [
  {
    family: "find",
    help: "List or count the JSON values that match a query",
    example: `find task/ '{"where":{"status":"todo"},"limit":20}'`,
    subject: "key",
    checkWith: "get",
  },
  runQuery,
  findCommand,
];
