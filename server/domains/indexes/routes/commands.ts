/** The command `index`. A value is JSON if it can be, and otherwise text. */

import * as v from "valibot";
import { textAfterPrefix } from "../../../../client/wire/key-order.ts";
import { answeredWith } from "../../../api/operations/answer-kinds.ts";
import {
  ownCommand,
  type CommandProblem,
  type Declaration,
  type PagedListOptions,
} from "../../../api/operations/command.ts";
import { booleanField } from "../../../api/operations/common-fields.ts";
import { lastOfCursor, limitField } from "../../../api/operations/listing-fields.ts";
import { readOptionsIn, recencyFields, recencyFlags } from "../../../api/operations/read-fields.ts";
import {
  countInParts,
  countSchema,
  listingSchema,
  type AskCount,
} from "../../../api/operations/row-listing.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { untilAborted } from "../../../base/delay.ts";
import { index } from "../../../raft/entry.ts";
import { isSameIndex } from "../state/index-list.ts";
import type { CommandStore } from "../../../store/command-store.ts";
import type { Failure, Result } from "../../../store/failure.ts";
import { parsedBy, withTraits, type ValuesOf } from "../../../store/field.ts";
import { rowOfJson, type JsonRow } from "../../../store/format/json-row.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import type { IndexStatus } from "../store/index-port.ts";
import {
  boundForm,
  boundOf,
  definitionFields,
  equalityInText,
  indexPrefixField,
  isFieldValue,
  jsonInText,
  queryProblem,
} from "./fields.ts";
import { blockedAdvice, definitionText, progressText, stateText } from "../store/index-text.ts";
import { queryDeclarations } from "./find-command.ts";
import { listOlderStates } from "./older-states-operation.ts";
import { createIndex, deleteIndex, findRows, listIndexes } from "./operations.ts";
import { fieldTextLengthMax, type FieldValue } from "../state/field-index.ts";

const definitionFlags = {
  flat: "the index omits keys with a slash after the prefix",
  unique: "the index rejects a second key with equal values",
};

// ------------------------------------------------------------------ create, list, delete

const buildContinues = "the build continues, and index list shows it";
const askEveryMs = 250;
/** Progress is shown after this many requests. */
const tellEvery = 8;

const createCommand = ownCommand({
  name: "index create",
  help: "Create an index, and wait until it is ready",
  example: "index create user/ team,score",
  fields: { ...definitionFields, noWait: v.optional(booleanField) },
  words: ["prefix", "fields"],
  flags: { ...definitionFlags, noWait: "do not wait for the build" },
  isWrite: true,
  hasProgress: true,
  ifInterrupted: "a build that has begun continues: check with index list",
  async run(store, { noWait, ...definition }, signal, tell) {
    const sent = await sendOperation(store, createIndex, definition, { signal });
    if (!sent.ok) return sent;
    const { created, ...status } = sent.answer;
    const last = noWait
      ? ({ ok: true, status } as const)
      : await untilBuilt(store, status, { signal, tell });
    if (!last.ok) return last;
    const text = `${created ? "created" : "exists"}: ${progressText(last.status)}`;
    return reply(text, { created, ...last.status });
  },
});

interface BuildWatch {
  readonly signal: AbortSignal | undefined;
  readonly tell: ((line: string) => void) | undefined;
}

/** A paused or blocked build may never end, so the wait fails then. */
export async function untilBuilt(
  store: CommandStore,
  first: IndexStatus,
  { signal, tell }: BuildWatch,
): Promise<Result<{ readonly status: IndexStatus }>> {
  const failure = (code: Failure["code"], detail: string): Failure => ({ ok: false, code, detail });
  let status: IndexStatus | undefined = first;
  for (let count = 1; status?.state === "building"; count++) {
    if (status.paused !== undefined)
      return failure(
        "no_space",
        `the index is ${progressText(status)}; make space, or delete the index`,
      );
    if (count % tellEvery === 0) tell?.(progressText(status));
    await untilAborted(store.signalAfter(askEveryMs));
    const sent = await sendOperation(store, listIndexes, { prefix: first.prefix }, { signal });
    if (signal?.aborted) return failure("timeout", `interrupted; ${buildContinues}`);
    if (!sent.ok) return failure(sent.code, `${sent.detail}; ${buildContinues}`);
    status = sent.answer.indexes.find((each) => isSameIndex(each, first));
  }
  if (status?.state === "ready") return { ok: true, status };
  if (status?.blocked !== undefined) {
    const { holder, inexact, uncomparable } = status.blocked;
    const otherCode = holder === undefined || inexact === true ? "too_large" : "duplicate";
    const code = uncomparable === undefined ? otherCode : "bad_request";
    return failure(code, `the index is ${stateText(status)}; ${blockedAdvice}`);
  }
  return failure("conflict", "another request has deleted the index during its build");
}

const listCommand = ownCommand({
  name: "index list",
  help: "List the indexes, with their progress",
  fields: { prefix: v.optional(indexPrefixField), ...recencyFields },
  words: ["prefix"],
  flags: recencyFlags,
  isWrite: false,
  async run(store, values, signal) {
    const sent = await sendOperation(store, listIndexes, values, { signal });
    if (!sent.ok) return sent;
    const { indexes } = sent.answer;
    if (indexes.length === 0) return nothing("no indexes", sent.answer);
    const table = () => ({
      header: ["index", "state", "entries", "skipped"],
      rows: indexes.map((each) => [
        definitionText(each),
        stateText(each),
        String(each.entries),
        String(each.skipped),
      ]),
    });
    const lines = indexes.map((each) => `${definitionText(each)}  ${progressText(each)}`);
    return reply(lines.join("\n"), sent.answer, { table });
  },
});

const deleteCommand = ownCommand({
  name: "index delete",
  help: "Delete an index; its keys remain",
  example: "index delete user/ team,score",
  fields: definitionFields,
  words: ["prefix", "fields"],
  flags: definitionFlags,
  isWrite: true,
  async run(store, definition, signal) {
    const sent = await sendOperation(store, deleteIndex, definition, { signal });
    if (!sent.ok) return sent;
    return sent.answer.deleted === 0
      ? nothing("not found", sent.answer)
      : reply("deleted", sent.answer);
  },
});

// ------------------------------------------------------------------ find

/** Undefined for a word that looks like a flag, because a mistyped flag would silently find nothing. */
function valueOfWord(word: string): unknown {
  const json = jsonInText(word);
  return json !== undefined || /^--[a-z]/.test(word) ? json : word;
}

const valueWord = v.pipe(
  v.string(),
  v.transform((word) => equalityInText(word) ?? valueOfWord(word)),
  v.custom<FieldValue>(isFieldValue, `null, ${boundForm}`),
);

const boundFlag = withTraits(
  parsedBy(v.string(), (word) => boundOf(valueOfWord(word)), boundForm),
  { label: "VALUE" },
);

/** Only a text has a beginning, so a word such as 2027 needs no quotes. */
function textOfWord(word: string): string | null {
  const value = valueOfWord(word);
  const text = typeof value === "string" ? value : word;
  return value !== undefined && isFieldValue(text) ? text : null;
}

const textFlag = withTraits(
  parsedBy(
    v.string(),
    textOfWord,
    `valid Unicode text of at most ${fieldTextLengthMax} characters`,
  ),
  { label: "TEXT" },
);

const cursorFlag = withTraits(
  parsedBy(
    v.string(),
    (word) => (lastOfCursor(word) === "" ? null : word),
    "the cursor that the same query has printed",
  ),
  { label: "CURSOR" },
);

const findFields = {
  ...definitionFields,
  equals: v.optional(withTraits(v.array(valueWord), { label: "VALUE", isRepeated: true }), []),
  start: v.optional(boundFlag),
  end: v.optional(boundFlag),
  startsWith: v.optional(textFlag),
  limit: v.optional(limitField),
  after: v.optional(cursorFlag),
  reverse: v.optional(booleanField),
  keysOnly: v.optional(booleanField),
  count: v.optional(booleanField),
  ...recencyFields,
};

type FindQuery = ValuesOf<typeof findFields>;

/** The route has no `startsWith`. */
function withBounds(query: FindQuery): FindQuery {
  const start = query.startsWith;
  return start === undefined ? query : { ...query, start, end: textAfterPrefix(start) };
}

function selectionProblem(query: FindQuery): CommandProblem | null {
  if (query.startsWith === undefined) return queryProblem(query, (name) => `--${name}`);
  if ((query.start ?? query.end) !== undefined) {
    const detail = "--starts-with cannot be combined with --start or --end";
    return { at: "startsWith", problem: [detail, "remove one of them"] };
  }
  const found = queryProblem(withBounds(query), () => "--starts-with");
  return found?.at === "start" ? { ...found, at: "startsWith" } : found;
}

const readPage = answeredWith(findRows, listingSchema);
const countRows = answeredWith(findRows, countSchema);

/** `after` and `last` of the pages are cursors. */
const pagesOf = (query: FindQuery): PagedListOptions => ({
  ...(query.limit !== undefined && { limit: query.limit }),
  after: query.after ?? null,
  keysOnly: query.keysOnly ?? false,
  async readPage(store, { after, limit, signal }) {
    const page = { limit, keys: query.keysOnly, cursor: after ? lastOfCursor(after) : undefined };
    const sent = await sendOperation(store, readPage, { ...query, ...page }, { signal });
    if (!sent.ok) return sent;
    const { rows, cursor: last = null, revision = 0, revisions } = sent.answer;
    return {
      ok: true,
      level: readOptionsIn(query).level,
      rows: (rows as JsonRow[]).map(rowOfJson),
      prefixes: [],
      more: last !== null,
      last,
      revision: index(revision),
      ...(revisions && { revisions }),
    };
  },
});

const findCommand = ownCommand({
  name: "index find",
  help: `List keys by their first fields; 7 is a number, '"7"' is text`,
  fields: findFields,
  words: ["prefix", "fields", "equals"],
  flags: {
    ...definitionFlags,
    start: "the next field has at least this value",
    end: "the next field is less than this value",
    startsWith: "the next field begins with this text",
    limit: "maximum number of keys",
    after: "continue a listing",
    reverse: "list in descending order",
    keysOnly: "show keys without values",
    count: "show only the number of keys",
    ...recencyFlags,
  },
  check(query) {
    const at = (["limit", "after", "reverse", "keysOnly"] as const).find((name) => query[name]);
    if (query.count && at !== undefined)
      return {
        at,
        problem: ["--count cannot be combined with a flag for listings", "remove one of them"],
      };
    return selectionProblem(query);
  },
  isWrite: false,
  listing: (query) => (query.count ? undefined : pagesOf(withBounds(query))),
  async run(store, query, signal) {
    const ask: AskCount = (part) =>
      sendOperation(store, countRows, { ...withBounds(query), ...part }, { signal });
    const sent = await countInParts(ask, store.showProgress);
    return sent.ok ? reply(String(sent.answer.count), sent.answer) : sent;
  },
});

export const indexDeclarations: readonly Declaration[] = [
  {
    family: "index",
    help: "Find JSON values by their fields",
    example: "index find user/ team,score red --start 10 --reverse",
    inShell: { help: "Indexes of JSON values" },
    subject: "key",
    checkWith: "index list",
    extraWord: ({ usage }) => [
      `unexpected word after ${usage}`,
      "join fields with commas, as in team,score",
    ],
  },
  listIndexes,
  createIndex,
  deleteIndex,
  findRows,
  listOlderStates,
  createCommand,
  listCommand,
  deleteCommand,
  findCommand,
  ...queryDeclarations,
];
