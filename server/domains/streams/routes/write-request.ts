/** Turns a `PUT`, `POST` or `DELETE` of a stream into the operation for the log. */

import { isBytes } from "../../../../client/wire/realms.ts";
import type { RequestHead } from "../../../api/http/answer.ts";
import type { Arrived } from "../../../api/operations/operation.ts";
import { parseQuery } from "../../../api/query.ts";
import { unsupportedContent } from "../../../api/stored-content.ts";
import { ttlMsMax } from "../../../state/commands/command.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import {
  streamAppendBytesMax,
  streamLabelBytesMax,
  streamOperation,
  type StreamOperation,
} from "../state/stream.ts";
import { partsOf } from "../state/append-parts.ts";
import { defaultStreamType } from "../state/stream-rows.ts";
import { badRequest, invalidValue, notImplemented, type Failure } from "../../../store/failure.ts";
import { parseDate } from "../../../store/format/deadline.ts";
import { durationForm, parseDuration } from "../../../store/format/duration.ts";
import { pathOf, queryOf } from "../../../store/format/key-path.ts";
import { storedMessages, streamLabelForm } from "../store/stream-json.ts";
import { nameOfPath } from "./stream-http.ts";

const forkHeaders = ["stream-forked-from", "stream-fork-offset", "stream-fork-sub-offset"];
const settingHeaders = ["stream-ttl", "stream-expires-at", "kv-keep"];
const producerHeaders = ["producer-id", "producer-epoch", "producer-seq"];
const appendHeaders = ["stream-seq", ...producerHeaders];

/** The headers that a method would drop, and the advice for them. */
const foreignHeaders: Readonly<Record<string, readonly [names: string[], advice: string]>> = {
  PUT: [appendHeaders, "create the stream first, and append with POST"],
  POST: [settingHeaders, "give it to the PUT that creates the stream"],
  DELETE: [[...appendHeaders, ...settingHeaders, "stream-closed"], "remove the header"],
};

function unsupportedHeader({ method, headers }: RequestHead): Failure | null {
  const fork = forkHeaders.find((name) => headers.has(name));
  if (fork !== undefined)
    return notImplemented("kv does not fork streams; copy the messages into a new stream", fork);
  const [names = [], advice] = foreignHeaders[method] ?? [];
  const foreign = names.find((name) => headers.has(name));
  if (foreign === undefined) return null;
  return badRequest(`a ${method} of a stream takes no \`${foreign}\`; ${advice}`, foreign);
}

export function requestedOperation({ head, target, body }: Arrived): StreamOperation | Failure {
  const { method, headers } = head;
  const name = nameOfPath(pathOf(target));
  if (!name.ok) return name;
  const query = parseQuery(queryOf(target), []);
  const contentType = headers.get("content-type") || null;
  const failure = unsupportedHeader(head) ?? (query.ok ? null : query);
  if (failure !== null) return failure;
  if (method === "DELETE") return streamOperation(name.value, "delete");
  if (!isBytes(body)) return body;
  const value = unsupportedContent(head, contentType) ?? valueOf(contentType, body);
  if (!isBytes(value)) return value;
  // The protocol treats every other value as a missing header.
  const closes = headers.get("stream-closed")?.toLowerCase() === "true";
  const more = method === "PUT" ? settingsIn(head) : orderIn(head);
  if ("ok" in more) return more;
  const bare = streamOperation(name.value, method === "PUT" ? "create" : "append");
  const operation = { ...bare, value, contentType, closes, ...more };
  return (method === "POST" ? incompleteAppend(operation, body) : null) ?? operation;
}

function valueOf(contentType: string | null, body: Uint8Array): Uint8Array | Failure {
  const value = storedMessages(contentType, body);
  if (typeof value === "string") return badRequest(`the body ${value}`, "body");
  const fits = value.length <= streamAppendBytesMax;
  if (fits && partsOf(contentType ?? defaultStreamType, value) !== null) return value;
  const detail = fits
    ? `a message has more than ${valueBytesMax} bytes; divide it into several messages`
    : `the append has more than ${streamAppendBytesMax} bytes; send its messages in several requests`;
  return { ok: false, code: "too_large", detail, field: "body" };
}

function incompleteAppend(operation: StreamOperation, body: Uint8Array): Failure | null {
  const { value, contentType, closes } = operation;
  if (value.length === 0 && (body.length > 0 || !closes)) {
    const advice = "send one, or close the stream with `Stream-Closed: true` and no body";
    return badRequest(`the body has no message; ${advice}`, "body");
  }
  if (value.length === 0 || contentType !== null) return null;
  return badRequest("`Content-Type` is missing; send the type of the stream", "content-type");
}

/** The protocol allows no sign, no leading zero, no fraction and no exponent. */
const countOf = (text: string): number | null =>
  /^(?:0|[1-9]\d*)$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : null;

type Settings = Pick<StreamOperation, "idleMs" | "dateMs" | "keepMs">;

function settingsIn({ headers }: RequestHead): Settings | Failure {
  const [ttl = null, date = null, keep = null] = settingHeaders.map((name) => headers.get(name));
  if (ttl !== null && date !== null) {
    const detail = "there are `Stream-TTL` and `Stream-Expires-At`; give one of them";
    return badRequest(detail, "stream-expires-at");
  }
  const idleMs = ttl === null ? null : (countOf(ttl) ?? Infinity) * 1_000;
  if (idleMs !== null && idleMs > ttlMsMax)
    return invalidValue("stream-ttl", ttl, `whole seconds, at most ${ttlMsMax / 1_000}`);
  const dateMs = date === null ? null : parseDate(date);
  if (dateMs !== null && typeof dateMs !== "number")
    return invalidValue("stream-expires-at", date, dateMs.advice);
  const keepMs = keep === null ? null : parseDuration(keep);
  if (keep !== null && keepMs === null) return invalidValue("kv-keep", keep, durationForm);
  return { idleMs, dateMs, keepMs };
}

const labelForm = `1 to ${streamLabelBytesMax} printable ASCII characters`;
const countForm = "a whole number from 0 on";

/** The headers that give an append its place among those of its writer. */
function orderIn({ headers }: RequestHead): Pick<StreamOperation, "seq" | "producer"> | Failure {
  const [seq = null, id = null, epochText = null, seqText = null] = appendHeaders.map((name) =>
    headers.get(name),
  );
  if (seq !== null && !streamLabelForm.test(seq)) return invalidValue("stream-seq", seq, labelForm);
  if ((id ?? epochText ?? seqText) === null) return { seq, producer: null };
  if (id === null || epochText === null || seqText === null) {
    const missing = producerHeaders.find((name) => !headers.has(name));
    const advice = "send `Producer-Id`, `Producer-Epoch` and `Producer-Seq` together";
    return badRequest(`\`${missing}\` is missing; ${advice}`, missing);
  }
  if (!streamLabelForm.test(id)) return invalidValue("producer-id", id, labelForm);
  const [epoch, number] = [countOf(epochText), countOf(seqText)];
  if (epoch === null) return invalidValue("producer-epoch", epochText, countForm);
  if (number === null) return invalidValue("producer-seq", seqText, countForm);
  return { seq, producer: { id, epoch, seq: number } };
}
