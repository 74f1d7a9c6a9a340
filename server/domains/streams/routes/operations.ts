/**
 * `/v1/stream/NAME`: the core of the Durable Streams protocol, as of its conformance suite 0.3.6, without forks and subscriptions.
 *
 *     PUT, POST, DELETE   write-request.ts ──► the operation `stream` in the log (`server/state/streams/`) ──► writes.ts
 *     GET, HEAD           reads.ts ──► stream-reader.ts: the head, pages of rows, a watch ──► page-forms.ts
 *
 * An *append* is the body of one write, and has one or more *messages* if the stream is JSON. An *offset* is the place after an
 * append. A *page* is the appends between two offsets. A *producer* numbers its appends, so that a retry stores nothing twice.
 *
 * The protocol fixes the statuses and the headers. Errors are kv's problem documents, and the name of a stream counts as a key for
 * rights and shards.
 */

import * as v from "valibot";
import { anyBytesTypes } from "../../../api/operations/byte-types.ts";
import { operation, type Declaration } from "../../../api/operations/command.ts";
import { recencyHeaders } from "../../../api/operations/read-fields.ts";
import { byName } from "../../../api/operations/shard-concern.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import { streamAppendBytesMax, streamNameBytesMax } from "../state/stream.ts";
import { documented, natural, withTraits } from "../../../store/field.ts";
import { answerRead, mayAskForEvents, readQuery } from "./reads.ts";
import { nameOfPath } from "./stream-http.ts";
import { answerWrite, retryingProducers, withLocation } from "./writes.ts";

const text = (description: string) => documented(v.string(), description);

const nameSegment = withTraits(text("The name, percent-encoded. It may contain slashes."), {
  segment: "rest",
  fromPath: nameOfPath,
  jsonSchema: { type: "string", minLength: 1, maxLength: streamNameBytesMax },
});

const ofOneStream = {
  path: { name: nameSegment },
  isData: true,
  shardBy: byName,
  bodyBytesMax: streamAppendBytesMax,
};

const ofWrites = {
  ...ofOneStream,
  rightKind: "write",
  inPlaceOfHeaders: "a stream takes `Stream-TTL`, `Stream-Expires-At` and `Stream-Seq`",
  handle: answerWrite,
} as const;

const offsetHeaders = {
  "Stream-Next-Offset": text("The offset at which the next read continues."),
  "Stream-Closed": text("`true` if the stream is closed, and this is its last offset."),
};

const settingHeaders = {
  "Stream-TTL": documented(
    natural,
    "The stream expires after this many seconds without a read or an append.",
  ),
  "Stream-Expires-At": text("The stream expires at this date: ISO 8601 with a zone."),
  "KV-Keep": text("Each message is deleted after this time, such as `30d`, or seconds."),
};

const producerHeaders = {
  "Producer-Epoch": documented(natural, "A higher epoch of a producer rejects all lower ones."),
  "Producer-Seq": documented(natural, "Counts the appends of an epoch, from 0."),
};

const pageHeaders = {
  ...offsetHeaders,
  "Stream-Up-To-Date": text("`true` if the response ends at the last offset."),
  "Stream-Cursor": text("For `cursor` of the next long poll."),
  "X-KV-Level": recencyHeaders["X-KV-Level"],
  "X-KV-Age": recencyHeaders["X-KV-Age"],
};

const closeHeader = { "Stream-Closed": text("`true` closes the stream after this body.") };

const messages = {
  description: `At most ${streamAppendBytesMax} bytes. In \`application/json\`, each element of an array is a message of at most ${valueBytesMax} bytes. Text must be whole characters of UTF-8.`,
  types: anyBytesTypes,
};

const missing = { 404: "The stream does not exist." };
const full = {
  413: "The body or a message is too large.",
  507: "A disk is full, or the data is above its quota.",
};

const readStream = operation({
  id: "readStream",
  summary: "Reads or follows a stream",
  description:
    "The Durable Streams protocol. `HEAD` returns the last offset and the settings. With `live=sse`, an event `data` has messages, " +
    "and an event `control` has `streamNextOffset`, `upToDate` and `streamClosed`. The events end if the stream is deleted or restarted.",
  route: "GET /v1/stream/{name}",
  ...ofOneStream,
  query: readQuery,
  headers: {
    "If-None-Match": text("304 if the page still has one of these ETags."),
    "Last-Event-ID": text("With `live=sse`: equivalent to `offset`, and takes precedence."),
  },
  ownAnswers: {
    200: {
      description: "A page of messages in the type of the stream, or events. JSON is one array.",
      types: { ...anyBytesTypes, "text/event-stream": v.string() },
      headers: {
        ...pageHeaders,
        ...settingHeaders,
        "Stream-SSE-Data-Encoding": text("`base64` if the stream is neither text nor JSON."),
      },
    },
    204: { description: "The long poll has ended without a message.", headers: pageHeaders },
    304: { description: "The page has not changed.", headers: pageHeaders },
  },
  errors: {
    ...missing,
    410: "The stream was restarted or replaced, or no longer has the messages after `offset`. Read it again from `-1`.",
  },
  mayStream: mayAskForEvents,
  handle: answerRead,
});

const createStream = operation({
  id: "createStream",
  summary: "Creates a stream",
  route: "PUT /v1/stream/{name}",
  ...ofWrites,
  headers: {
    "Content-Type": text("The type of all messages. Default: `application/octet-stream`."),
    ...settingHeaders,
    ...closeHeader,
  },
  ownBody: messages,
  ownAnswers: {
    200: { description: "An equal stream exists. The body is not stored.", headers: offsetHeaders },
    201: {
      description: "The stream is created.",
      headers: { ...offsetHeaders, Location: text("The URL of the stream.") },
    },
  },
  errors: { 409: "The stream exists with another type, other settings or another state.", ...full },
  atFirstNode: withLocation,
});

const appendedHeaders = { ...offsetHeaders, ...producerHeaders };

const appendStream = operation({
  id: "appendStream",
  summary: "Appends to a stream, or closes it",
  route: "POST /v1/stream/{name}",
  ...ofWrites,
  headers: {
    "Content-Type": text("The type of the stream."),
    ...closeHeader,
    "Stream-Seq": text("The append fails unless this text sorts after the last one."),
    "Producer-Id": text("Names a writer whose appends are stored once. Needs both other headers."),
    ...producerHeaders,
  },
  ownBody: messages,
  ownAnswers: {
    200: { description: "The append of a producer is stored.", headers: appendedHeaders },
    204: {
      description: "The append is stored. For a producer: it was stored before, or only closes.",
      headers: appendedHeaders,
    },
  },
  errors: {
    403: "The producer has a higher epoch, which is in `Producer-Epoch`.",
    ...missing,
    409: "The stream is closed or has another type, `Stream-Seq` is too low, or the append `Producer-Expected-Seq` must come first.",
    ...full,
  },
  atFirstNode: retryingProducers,
});

const deleteStream = operation({
  id: "deleteStream",
  summary: "Deletes a stream",
  route: "DELETE /v1/stream/{name}",
  ...ofWrites,
  ownAnswers: { 204: { description: "The stream is deleted, and its name is free." } },
  errors: missing,
});

export const streamDeclarations: readonly Declaration[] = [
  readStream,
  createStream,
  appendStream,
  deleteStream,
];
