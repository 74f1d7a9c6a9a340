/** `/v1/streams`: lists streams, and the appends of one stream with their offsets. Neither read renews a sliding time to live. */

import * as v from "valibot";
import { operation } from "../../../api/operations/command.ts";
import { booleanField, valueProperties } from "../../../api/operations/common-fields.ts";
import {
  limitField,
  listedPartOf,
  namePageFields,
  revisedFields,
} from "../../../api/operations/listing-fields.ts";
import {
  readOptionsIn,
  recencyFields,
  recentAnswer,
  recentKind,
  revisionField,
} from "../../../api/operations/read-fields.ts";
import { cursorIf } from "../../../api/query.ts";
import { mergedItems } from "../../../api/shards/merged-page.ts";
import { dateOf } from "../../../state/commands/dates.ts";
import { valueBytesMax, type Row } from "../../../state/commands/row.ts";
import { offsetOfText, offsetText } from "../state/stream.ts";
import {
  headKey,
  headOf,
  messageBound,
  spanOf,
  streamOfKey,
  streamPrefix,
  streamRowsPrefix,
  type StreamHead,
} from "../state/stream-rows.ts";
import { abortedRead, badRequest } from "../../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  parsedBy,
  refusedIf,
  withTraits,
  type ValueOf,
} from "../../../store/field.ts";
import { valueJson } from "../../../store/format/json-row.ts";
import { streamNameProblem } from "../store/stream-json.ts";

const listedStream = namedObject("ListedStream", {
  name: v.string(),
  contentType: v.string(),
  offset: documented(v.string(), "The last offset."),
  closed: v.boolean(),
  ttlMs: optionalField(natural, "The stream ends after this time without reads and writes."),
  expiresAtMs: optionalField(natural, "The date at which the stream ends."),
  expiresInMs: optionalField(natural, "The time that remains, with `ttlMs` or `expiresAtMs`."),
  keepMs: optionalField(natural, "The stream keeps each message for this time."),
  owner: optionalField(v.string(), "The writer that may restart the stream."),
});

export type ListedStream = ValueOf<typeof listedStream>;

const listedAppend = namedObject("ListedAppend", {
  after: documented(v.string(), "The offset before the append."),
  offset: documented(v.string(), "The offset after the append."),
  ...valueProperties,
});

export type ListedAppend = ValueOf<typeof listedAppend>;

const streamJson = (name: string, head: StreamHead, row: Row): ListedStream => ({
  name,
  contentType: head.type,
  offset: offsetText(head.tail),
  closed: head.isClosed === true,
  ttlMs: head.idleMs,
  expiresAtMs: dateOf(row.expiresMs),
  expiresInMs: row.ttlMs,
  keepMs: head.keepMs,
  owner: head.owner,
});

const nameField = v.pipe(
  v.string(),
  refusedIf(
    (name) => streamNameProblem(name) !== null,
    (field, name) => badRequest(`\`${field}\` ${streamNameProblem(name)}`, field),
  ),
);

export const offsetField = withTraits(
  parsedBy(v.string(), offsetOfText, "an offset from a response"),
  { label: "OFFSET", toWire: offsetText, jsonSchema: { type: "string" } },
);

const readFields = {
  ...recencyFields,
  revision: optionalField(revisionField, "Reads the streams as they were at this revision."),
};

const errors = { 410: "The history begins after `revision`." };

/** A client that has closed its direction of the connection may still read, so it gets this many streams at a revision. */
const shortListMax = 100;

export const listStreams = operation({
  id: "listStreams",
  summary: "Lists streams in the order of their names",
  description: "A page may be short or empty, and only a page without a `cursor` is the last one.",
  route: "GET /v1/streams",
  query: {
    ...namePageFields,
    name: optionalField(nameField, "In place of `prefix`: only this stream."),
    ...readFields,
  },
  answer: recentKind(
    "The streams.",
    namedObject("StreamList", {
      streams: v.array(listedStream),
      cursor: v.optional(v.string()),
      ...revisedFields,
    }),
  ),
  errors,
  readsHistory: true,
  isData: true,
  shardBy: ({ name, prefix = "" }) =>
    name === undefined ? { selection: { prefix } } : { key: name },
  overShards: mergedItems("streams", ({ name }: ListedStream) => name),
  async run({ store }, asked, { requester }) {
    const part = listedPartOf(asked);
    if (!part.ok) return part;
    const { prefix, after, limit } = part;
    if (prefix.includes("\0")) return badRequest("`prefix` has a NUL; remove it", "prefix");
    if (asked.name !== undefined && (asked.prefix ?? asked.cursor) !== undefined)
      return badRequest("`name` excludes `prefix` and `cursor`; give one of them", "name");
    const signal = requester.disconnectSignal();
    const options = { ...readOptionsIn(asked), signal };
    const selection =
      asked.name === undefined
        ? { prefix: streamRowsPrefix + prefix, delimiter: "\0" }
        : { prefix: streamPrefix(asked.name), start: headKey(asked.name) };
    const start = after === null ? null : streamPrefix(after);
    const page = await store.list({
      ...options,
      ...selection,
      after: start,
      limit,
      keysOnly: true,
    });
    if (!page.ok) return page;
    const { revision } = page;
    const keys = [...page.prefixes, ...page.rows.map(({ key }) => key)];
    const asRecent = { level: "local", minRevision: revision } as const;
    const ofHeads = asked.revision === undefined ? asRecent : { ...asRecent, revision };
    const streams: ListedStream[] = [];
    for (const [at, name] of keys.flatMap((key) => streamOfKey(key) ?? []).entries()) {
      if (at >= shortListMax && asked.revision !== undefined && signal.aborted) return abortedRead;
      const found = await store.get(headKey(name), ofHeads);
      if (!found.ok) return found;
      const head = headOf(found.row);
      // The rows of a deleted stream stay until the sweep.
      if (head !== null && found.row !== null) streams.push(streamJson(name, head, found.row));
    }
    const last = page.more ? streamOfKey(page.last ?? "") : null;
    return recentAnswer({ streams, ...cursorIf(last), revision }, page, options);
  },
});

export const listAppends = operation({
  id: "listAppends",
  summary: "Lists the appends of a stream with their offsets, as an export needs them",
  description:
    "It does not check that the first append begins at `after`. In a stream of JSON, a value is an array of messages.",
  route: "GET /v1/streams/appends",
  query: {
    name: documented(nameField, "The stream."),
    after: optionalField(offsetField, "Only appends that begin at this offset or later."),
    before: optionalField(offsetField, "Only appends that begin before this offset."),
    reverse: optionalField(booleanField, "With `true`, the newest append comes first."),
    limit: optionalField(limitField, "Maximum number of appends."),
    ...readFields,
  },
  answer: recentKind(
    "A page of appends.",
    namedObject("AppendList", {
      stream: optionalField(listedStream, "Missing if there is no such stream."),
      appends: v.array(listedAppend),
      more: v.boolean(),
      revision: natural,
    }),
  ),
  errors,
  readsHistory: true,
  isData: true,
  shardBy: ({ name }) => ({ key: name }),
  async run({ store }, { name, after, before, reverse = false, limit, ...recency }) {
    const options = readOptionsIn(recency);
    const found = await store.get(headKey(name), options);
    if (!found.ok) return found;
    const head = headOf(found.row);
    const { id = 0, tail = { start: 0, at: 0 } } = head ?? {};
    const end = Math.min(before?.at ?? tail.at, tail.at);
    const page = await store.list({
      ...options,
      prefix: streamPrefix(name),
      start: messageBound(name, id, Math.min(after?.at ?? 0, end)),
      end: messageBound(name, id, end),
      reverse,
      ...(limit !== undefined && { limit }),
      bytesMax: valueBytesMax,
    });
    if (!page.ok) return page;
    const textOf = (at: number): string => offsetText({ start: tail.start, at });
    const appends = page.rows.flatMap(({ key, value }): ListedAppend[] => {
      const span = spanOf(name, id, key);
      return span
        ? [{ after: textOf(span.from), offset: textOf(span.to), ...valueJson(value) }]
        : [];
    });
    const stream = head && found.row ? streamJson(name, head, found.row) : undefined;
    const { more, revision } = page;
    return recentAnswer({ stream, appends, more, revision }, page, options);
  },
});
