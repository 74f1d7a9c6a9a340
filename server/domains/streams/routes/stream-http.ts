/** The parts of the protocol that reads and writes share: the name in the path, and headers of responses. */

import { guardedHeaders } from "../../../api/http/answer.ts";
import { valueHeaders } from "../../../api/stored-content.ts";
import { offsetText, type Offset } from "../state/stream.ts";
import { badRequest, notImplemented, type Result } from "../../../store/failure.ts";
import { decodedPath } from "../../../store/format/key-path.ts";
import { isReservedName, streamNameProblem } from "../store/stream-json.ts";

export type HeaderValues = Record<string, string>;

const streamPathPrefix = "/v1/stream/";

const noSubscriptions = notImplemented(
  "kv has no subscriptions; follow the stream with `live=sse`, or add a job in the transaction that appends",
  "name",
);

export function nameOfPath(path: string): Result<{ readonly value: string }> {
  const decoded = decodedPath(path.slice(streamPathPrefix.length));
  if (!decoded.ok) return { ...decoded, field: "name" };
  if (isReservedName(decoded.text)) return noSubscriptions;
  const problem = streamNameProblem(decoded.text);
  if (problem === null) return { ok: true, value: decoded.text };
  return badRequest(`the name of the stream ${problem}`, "name");
}

/** A stream may have a web page that an attacker has stored, as a value may. */
export const contentHeaders = (contentType: string, cacheControl?: string): HeaderValues => ({
  ...guardedHeaders(contentType, cacheControl),
  "Content-Security-Policy": valueHeaders["Content-Security-Policy"],
});

export function offsetHeaders(offset: Offset, isClosed: boolean): HeaderValues {
  const headers: HeaderValues = {
    "Stream-Next-Offset": offsetText(offset),
    "X-Content-Type-Options": "nosniff",
  };
  if (isClosed) headers["Stream-Closed"] = "true";
  return headers;
}
