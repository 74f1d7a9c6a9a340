/**
 * `put`, `get`, `ttl` and `del`. They call the methods of the store, which import, export and bench call too: a value is not
 * JSON, and a get that waits needs several requests.
 */

import * as v from "valibot";
import {
  contentTypeField,
  heldAtMost,
  keyWord,
  onceField,
  onceFlag,
  timeParameter,
  ttlWithLease,
  valueField,
} from "../../api/operations/common-fields.ts";
import { revisionField } from "../../api/operations/read-fields.ts";
import { waitMsMax } from "../../state/commands/command.ts";
import { dateOf } from "../../state/commands/dates.ts";
import { revisionOfText } from "../../state/commands/integer.ts";
import { valueBytesMax, type Row } from "../../state/commands/row.ts";
import type { CommandStore } from "../../store/command-store.ts";
import type { Failure } from "../../store/failure.ts";
import { needsWord, parsedBy, withTraits } from "../../store/field.ts";
import { contentTypeOf } from "../../store/format/content-type.ts";
import { dateText, deadlineOf } from "../../store/format/deadline.ts";
import { rowJson } from "../../store/format/json-row.ts";
import { nothing, reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { tableOf } from "../../store/format/row-text.ts";
import { renderValue } from "../../store/format/terminal-text.ts";
import { renderTime } from "../../store/format/time-text.ts";
import { getChanged, type Wait } from "../../store/long-poll.ts";
import type { Match, ReadOptions, WriteOptions } from "../../store/options.ts";
import {
  dateField,
  dateFlag,
  dateFlagBeside,
  putTtlField,
} from "../../api/operations/deadline-fields.ts";
import { definedIn, keyLeaseField, keyReadFields } from "./fields.ts";
import { deletedByDate, isDeletedByDate } from "./passed-date.ts";
import { askedRecency, keyCommand, keyNotFound, keyReadFlags } from "./words.ts";

const matchOf = (text: string): Match | null => (text === "*" ? text : revisionOfText(text));

const match = v.optional(
  withTraits(parsedBy(v.string(), matchOf, "a revision, such as 12, or *"), { label: "REVISION" }),
);

const conditionFields = { ifMatch: match, ifNoneMatch: match };
const conditionFlags = {
  ifMatch: "Write only if the key has this revision (*: if it exists)",
  ifNoneMatch: "Write only if the key has another revision (*: if it does not exist)",
};

/** Names the flag whose condition did not hold, and the revision of the key. */
function withCondition(failure: Failure, { ifMatch, ifNoneMatch }: WriteOptions): Failure {
  if (failure.code !== "condition_failed") return failure;
  const { revision } = failure;
  const matches = ifMatch === "*" ? revision !== undefined : revision === ifMatch;
  const isMatchAsked = ifMatch !== undefined && !matches;
  const [flag, given] = isMatchAsked ? ["--if-match", ifMatch] : ["--if-none-match", ifNoneMatch];
  const is = revision === undefined ? "the key does not exist" : `the key has revision ${revision}`;
  return { ...failure, detail: `${flag} ${[given].flat().join()} does not hold: ${is}` };
}

export const putCommand = keyCommand({
  name: "put",
  help: "Store a value",
  example: 'put greeting "hello world"',
  inShell: {
    usage: "put <key> [value]",
    help: "Store a value: an argument, a file, or standard input (-)",
    example:
      "kv put greeting 'hello world'\n  kv put logo --file logo.png --content-type image/png",
  },
  fields: {
    key: withTraits(keyWord, { missingWord: needsWord("a key and a value") }),
    value: withTraits(valueField, {
      missingWord: ({ example }) => [
        "put needs a value after the key",
        `for example: ${example}; an empty value is ""`,
      ],
    }),
    ttl: v.optional(putTtlField),
    expiresAt: v.optional(dateField),
    lease: v.optional(
      withTraits(keyLeaseField, {
        label: "ID",
        wordForm: "the id of a lease, such as 7",
        fromText: revisionOfText,
      }),
    ),
    ...conditionFields,
    contentType: v.optional(contentTypeField),
    ...onceField,
  },
  words: ["key", "value"],
  flags: {
    ttl: "Expire after this time, such as 30s (keep: keep the deadline)",
    ...dateFlag,
    lease: "Expire with this lease",
    ...conditionFlags,
    contentType: "Media type of the value, such as text/plain",
    ...onceFlag,
  },
  extraWord: ({ example }) => [
    "unexpected word after the value",
    `nothing was stored; put quotes around a value that contains spaces: ${example}`,
  ],
  check({ value, ttl, expiresAt, lease }) {
    if (value.length > valueBytesMax) {
      const detail = `the value has ${value.length} bytes, the maximum is ${valueBytesMax}`;
      return { at: "value", problem: [detail, "nothing was stored; split it over several keys"] };
    }
    if (expiresAt !== undefined && (ttl ?? lease) !== undefined) {
      return dateFlagBeside(lease === undefined ? "--ttl" : "--lease");
    }
    return ttlWithLease(ttl, lease);
  },
  isWrite: true,
  async run(store, { key, value, ttl, expiresAt, ...flags }, signal) {
    const options = {
      contentType: contentTypeOf(value),
      ...definedIn({ ...flags, signal }),
      ...deadlineOf(ttl, expiresAt),
    };
    const answer = await store.put(key, value, options);
    if (!answer.ok) return withCondition(answer, options);
    const { created, revision } = answer;
    const isDeleted = await isDeletedByDate(store, { key, expiresAt }, signal);
    const effect = isDeleted ? deletedByDate : created ? "created" : "replaced";
    return reply(() => `${effect}, revision ${revision}`, {
      key,
      created,
      revision,
    });
  },
});

export const getCommand = keyCommand({
  name: "get",
  help: "Show the value of a key",
  example: "get greeting",
  inShell: { help: "Print the value of a key" },
  fields: {
    key: keyWord,
    wait: v.optional(
      withTraits(heldAtMost(timeParameter), {
        wordForm: `a time up to ${waitMsMax / 60_000}m, such as 30s`,
      }),
    ),
    after: v.optional(revisionField),
    ...keyReadFields,
  },
  words: ["key"],
  flags: {
    wait: "Wait for a change, at most this long, such as 30s",
    after: "With --wait: a change after this revision",
    ...keyReadFlags,
  },
  check({ wait, after, revision }) {
    if (wait !== undefined && revision !== undefined) {
      const advice = "to wait for a change after a revision, use --after";
      return { at: "revision", problem: ["--revision cannot be combined with --wait", advice] };
    }
    return wait === undefined && after !== undefined
      ? { at: "after", problem: ["--after needs --wait", "for example: --wait 30s"] }
      : null;
  },
  isWrite: false,
  async run(store, { key, wait: ms, after, ...recency }, signal) {
    const options = { ...askedRecency(recency), ...definedIn({ signal }) };
    if (ms !== undefined) return askWaiting(store, key, { wait: { ms, after }, options });
    const answer = await store.get(key, options);
    return answer.ok ? getReply(key, answer) : answer;
  },
});

async function askWaiting(
  store: CommandStore,
  key: string,
  { wait, options }: { readonly wait: Wait; readonly options: ReadOptions },
): Promise<ReplyForms | Failure> {
  const over = store.signalAfter(wait.ms);
  const { after } = wait;
  const before = after === undefined ? await store.get(key, options) : null;
  if (before !== null && !before.ok) return before;
  const found = await getChanged(store, key, { wait, options });
  const unchanged = nothing("unchanged", { key, changed: false });
  if (found.kind === "unchanged") return unchanged;
  if (found.answer.ok) return getReply(key, found.answer);
  if (!over.aborted) return found.answer;
  // The watch did not start in time. The current value shows whether the key has changed.
  const now = await store.get(key, options);
  if (!now.ok) return now;
  const revision = now.row?.revision ?? 0;
  // It is not known whether the key existed at `after`. A key that is missing now counts as changed.
  const isNew =
    before === null
      ? now.row === null || revision > (after ?? 0)
      : revision !== (before.row?.revision ?? 0);
  return isNew ? getReply(key, now) : unchanged;
}

function getReply(key: string, { row }: { readonly row: Row | null }): ReplyForms {
  if (row === null) return keyNotFound(key);
  // A program that reads the output would take the time for a part of the value.
  const expiry = row.ttlMs === undefined ? "" : `\n(${expiryText(row)})`;
  const text: ReplyForms["text"] = (columns) =>
    renderValue(row.value) + (columns === null ? "" : expiry);
  return reply(text, rowJson(row), { table: () => tableOf([row]), bytes: row.value });
}

function expiryText({ ttlMs, expiresMs, lease }: Row): string {
  if (ttlMs === undefined)
    return lease === undefined ? "does not expire" : `expires with lease ${lease}`;
  const dateMs = dateOf(expiresMs);
  return `expires in ${renderTime(ttlMs)}${dateMs === undefined ? "" : `, at ${dateText(dateMs)}`}`;
}

export const ttlCommand = keyCommand({
  name: "ttl",
  help: "Show when a key expires",
  example: "ttl job/7",
  fields: { key: keyWord },
  words: ["key"],
  isWrite: false,
  async run(store, { key }, signal) {
    const answer = await store.get(key, definedIn({ signal }));
    if (!answer.ok) return answer;
    if (answer.row === null) return keyNotFound(key);
    const { ttlMs, expiresMs, lease } = answer.row;
    return reply(expiryText(answer.row), { key, ttlMs, expiresAtMs: dateOf(expiresMs), lease });
  },
});

export const delCommand = keyCommand({
  name: "del",
  help: "Delete a key",
  example: "del greeting --if-match 12",
  fields: { key: keyWord, ...conditionFields, ...onceField },
  words: ["key"],
  flags: { ...conditionFlags, ...onceFlag },
  isWrite: true,
  async run(store, { key, ...flags }, signal) {
    const options = definedIn({ ...flags, signal });
    const answer = await store.delete(key, options);
    if (!answer.ok) return withCondition(answer, options);
    const { deleted, revision } = answer;
    if (deleted === 0) return keyNotFound(key);
    return reply(() => `deleted, revision ${revision}`, { key, deleted, revision });
  },
});
