/** The command `stream`. */

import * as v from "valibot";
import { ownCommand, type Declaration } from "../../../api/operations/command.ts";
import {
  booleanField,
  contentTypeField,
  durationField,
  onceField,
  onceFlag,
  valueField,
} from "../../../api/operations/common-fields.ts";
import { lastOfCursor, limitField } from "../../../api/operations/listing-fields.ts";
import { recencyFields, recencyFlags } from "../../../api/operations/read-fields.ts";
import { foreignAnswer, jsonContent, sendOperation } from "../../../api/operations/sending.ts";
import { offsetText, streamOperation, type StreamOperation } from "../state/stream.ts";
import type { CommandStore, SendOptions } from "../../../store/command-store.ts";
import { notApplied, type Result } from "../../../store/failure.ts";
import { needsWord, parsedBy, withTraits, type ValuesOf } from "../../../store/field.ts";
import { contentTypeOf } from "../../../store/format/content-type.ts";
import { dateText, parseDate } from "../../../store/format/deadline.ts";
import { parseJson } from "../../../store/format/json-fields.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { streamNameProblem, streamOperationJson } from "../store/stream-json.ts";
import { renderKey, renderLine } from "../../../store/format/terminal-text.ts";
import { renderTime } from "../../../store/format/time-text.ts";
import {
  endRemark,
  liveLines,
  pageLine,
  pathOfStream,
  readPage,
  storedLines,
} from "./command-reader.ts";
import { deleteStreams, deleteStreamsCommand } from "./deletion.ts";
import { listAppends, listStreams, offsetField, type ListedStream } from "./listing.ts";

const nameWord = withTraits(
  v.pipe(
    v.string(),
    v.check((name) => streamNameProblem(name) === null),
  ),
  {
    label: "NAME",
    word: "name",
    missingWord: needsWord("the name of a stream", "actions"),
    wrongWord: (_, name) => ["invalid name of a stream", `it ${streamNameProblem(name)}`],
  },
);

const dateMsOf = (text: string): number | null => {
  const date = parseDate(text);
  return typeof date === "number" ? date : null;
};

const dateFlag = withTraits(parsedBy(v.string(), dateMsOf, "a date such as 2027-01-31T12:00Z"), {
  label: "DATE",
});

const written = v.object({
  results: v.tuple([
    v.object({ offset: v.nullable(v.string()), created: v.boolean(), closed: v.boolean() }),
  ]),
});

/** Sends a transaction, because it creates a missing stream in the same request. */
async function write(
  store: CommandStore,
  operation: StreamOperation,
  options: SendOptions,
): Promise<Result<{ readonly result: v.InferOutput<typeof written>["results"][0] }>> {
  const content = jsonContent({ then: [streamOperationJson(operation)] });
  const sent = await store.send({ method: "POST", path: "/v1/txn", ...content }, options);
  if (!sent.ok) {
    const detail = sent.detail
      .replace(/^operation 1: /, "")
      .replace(/^`?then\[0\]\.value\w*`?/, "the value");
    return { ...sent, detail };
  }
  const json = parseJson(sent.bytes);
  return json.ok && v.is(written, json.value)
    ? { ok: true, result: json.value.results[0] }
    : { ...foreignAnswer, outcome: "unknown" };
}

const notFound = (name: string) => nothing("not found", { name, found: false });

const appendCommand = ownCommand({
  name: "stream append",
  help: "Append a message; creates the stream if it is missing",
  example: "stream append chats/41 hello",
  fields: {
    name: nameWord,
    value: valueField,
    contentType: v.optional(contentTypeField),
    close: v.optional(booleanField),
    ttl: v.optional(durationField),
    expiresAt: v.optional(dateFlag),
    keep: v.optional(durationField),
    ...onceField,
  },
  words: ["name", "value"],
  flags: {
    contentType: "such as application/json (default: the type of the stream, or text)",
    close: "close the stream after this message",
    ttl: "the stream ends after this time without reads and writes",
    expiresAt: "the stream ends at this date",
    keep: "the stream keeps each message for this time; its first message decides it",
    ...onceFlag,
  },
  check({ value, ttl, expiresAt }) {
    if (value.length === 0)
      return { at: "value", problem: ["the value is empty", "a message needs at least one byte"] };
    if (ttl === undefined || expiresAt === undefined) return null;
    const detail = "--expires-at cannot be combined with --ttl";
    return { at: "expiresAt", problem: [detail, "a stream has one deadline"] };
  },
  isWrite: true,
  async run(store, { name, value, idempotencyKey, ...flags }, signal) {
    let { contentType } = flags;
    if (contentType === undefined) {
      const found = await sendOperation(store, listStreams, { name }, { signal });
      if (!found.ok && found.code !== "forbidden") return notApplied(found);
      contentType = found.ok ? found.answer.streams[0]?.contentType : undefined;
    }
    const operation = {
      ...streamOperation(name, "write"),
      value,
      contentType: contentType ?? contentTypeOf(value) ?? "application/octet-stream",
      closes: flags.close === true,
      idleMs: flags.ttl ?? null,
      dateMs: flags.expiresAt ?? null,
      keepMs: flags.keep ?? null,
    };
    const done = await write(store, operation, { signal, idempotencyKey });
    if (!done.ok) return done;
    const { offset, created, closed } = done.result;
    const effect = `${created ? "created" : "appended"}${closed ? " and closed" : ""}`;
    return reply(`${effect}, offset ${offset}`, { name, ...done.result });
  },
});

const readFields = { name: nameWord, after: v.optional(offsetField), level: recencyFields.level };
const readFlags = {
  after: "begin after this offset (default: with the oldest message)",
  level: recencyFlags.level,
};

const readingOf = (
  { name, after, level }: ValuesOf<typeof readFields>,
  signal: AbortSignal | undefined,
) => ({ name, after: after && offsetText(after), level, signal });

const readCommand = ownCommand({
  name: "stream read",
  help: "Show the messages",
  fields: readFields,
  words: ["name"],
  flags: readFlags,
  isWrite: false,
  async run(store, values, signal) {
    const page = await readPage(store, readingOf(values, signal));
    if (!page.ok) return page;
    const { text, json } = pageLine(page);
    const remark = page.isLast ? endRemark(page) : `(continue with --after ${page.offset})`;
    return reply(text, { ...json, more: !page.isLast }, { remark });
  },
  follow: async (store, values, signal) => ({
    ok: true,
    batches: storedLines(store, readingOf(values, signal)),
  }),
});

const followCommand = ownCommand({
  name: "stream follow",
  help: "Show the messages, and new ones until the stream is closed",
  fields: readFields,
  words: ["name"],
  flags: readFlags,
  isWrite: false,
  follow: async (store, values, signal) => ({
    ok: true,
    batches: liveLines(store, readingOf(values, signal)),
  }),
});

const closeCommand = ownCommand({
  name: "stream close",
  help: "End a stream; its messages stay",
  fields: { name: nameWord },
  words: ["name"],
  isWrite: true,
  async run(store, { name }, signal) {
    const headers = { "Stream-Closed": "true" };
    const sent = await store.send(
      { method: "POST", path: pathOfStream(name), headers },
      { signal },
    );
    if (!sent.ok) return sent.code === "not_found" ? notFound(name) : sent;
    const offset = sent.headers.get("stream-next-offset");
    return reply(`closed, offset ${offset}`, { name, offset, closed: true });
  },
});

const deleteCommand = ownCommand({
  name: "stream delete",
  help: "Delete a stream with its messages",
  fields: { name: nameWord },
  words: ["name"],
  isWrite: true,
  async run(store, { name }, signal) {
    const done = await write(store, streamOperation(name, "delete"), { signal });
    if (!done.ok) return done;
    return done.result.offset === null ? notFound(name) : reply("deleted", { name, deleted: 1 });
  },
});

const stateOf = ({ closed }: ListedStream): string => (closed ? "closed" : "open");

function streamText(stream: ListedStream): string {
  const { contentType, offset, ttlMs, expiresAtMs, keepMs, owner } = stream;
  const lines = {
    type: contentType,
    offset,
    state: stateOf(stream),
    ttl: ttlMs && renderTime(ttlMs),
    expires: expiresAtMs && dateText(expiresAtMs),
    keep: keepMs && renderTime(keepMs),
    owner,
  };
  return Object.entries(lines)
    .flatMap(([label, text]) => (text ? renderLine(label.padEnd(9) + text) : []))
    .join("\n");
}

const showCommand = ownCommand({
  name: "stream show",
  help: "Show the type, the last offset and the settings",
  fields: { name: nameWord },
  words: ["name"],
  isWrite: false,
  async run(store, { name }, signal) {
    const found = await sendOperation(store, listStreams, { name }, { signal });
    if (!found.ok) return found;
    const [stream] = found.answer.streams;
    return stream === undefined ? notFound(name) : reply(streamText(stream), stream);
  },
});

const listCommand = ownCommand({
  name: "stream list",
  help: "List streams",
  fields: {
    prefix: withTraits(v.optional(v.string()), { label: "PREFIX" }),
    limit: v.optional(limitField),
  },
  words: ["prefix"],
  flags: { limit: "maximum number of streams" },
  isWrite: false,
  async run(store, { prefix, limit }, signal) {
    const streams: ListedStream[] = [];
    let cursor: string | undefined;
    do {
      const page = { prefix, cursor, ...(limit && { limit: limit - streams.length }) };
      const sent = await sendOperation(store, listStreams, page, { signal });
      if (!sent.ok) return sent;
      streams.push(...sent.answer.streams);
      cursor = sent.answer.cursor && lastOfCursor(sent.answer.cursor);
    } while (cursor !== undefined && streams.length !== limit);
    if (streams.length === 0) return nothing("no streams", { streams });
    const rows = streams.map((each) => [
      renderKey(each.name),
      renderLine(each.contentType),
      each.offset,
      stateOf(each),
    ]);
    const table = () => ({ header: ["name", "type", "offset", "state"], rows });
    return reply(() => rows.map((row) => row.join("  ")).join("\n"), { streams }, { table });
  },
});

export const streamToolDeclarations: readonly Declaration[] = [
  {
    family: "stream",
    help: "Append messages to streams, and follow them",
    example: "stream follow chats/41",
    inShell: { group: "coordination", help: "Streams of messages" },
    subject: "key",
    checkWith: "stream show",
  },
  listStreams,
  deleteStreams,
  listAppends,
  appendCommand,
  readCommand,
  followCommand,
  closeCommand,
  deleteCommand,
  deleteStreamsCommand,
  showCommand,
  listCommand,
];
