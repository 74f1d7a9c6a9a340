/** A page of a stream as the body of a response, and as server-sent events. */

import { Buffer } from "node:buffer";
import { offsetText } from "../state/stream.ts";
import { isJsonStream, isTextStream } from "../state/stream-rows.ts";
import type { StreamPage } from "../store/stream-reader.ts";

const [opening, comma, closing] = [Buffer.from("["), Buffer.from(","), Buffer.from("]")];

/** Each append of JSON is the text of an array, and the body is one array of all their elements. */
export function bodyOfPage({ head, appends }: StreamPage): Uint8Array {
  // The readers of a stream share the bytes of a single append.
  if (appends.length === 1) return appends[0] as Uint8Array;
  if (!isJsonStream(head.type)) return Buffer.concat(appends);
  const elements = appends.flatMap((append) => [comma, append.subarray(1, -1)]).slice(1);
  return Buffer.concat([opening, ...elements, closing]);
}

/** The readers of a stream get an equal page after each other, so only the first reader encodes it. */
let encoded: { page: StreamPage; cursor: string; bytes: Uint8Array } | null = null;

const isEqual = (a: StreamPage, b: StreamPage): boolean =>
  a.head === b.head &&
  a.appends[0] === b.appends[0] &&
  a.next.at === b.next.at &&
  a.isLast === b.isLast;

export function eventsOfPage(page: StreamPage, cursor: string): Uint8Array {
  if (encoded === null || encoded.cursor !== cursor || !isEqual(encoded.page, page))
    encoded = { page, cursor, bytes: Buffer.from(eventsText(page, cursor)) };
  return encoded.bytes;
}

/** Both events have the id, so that an `EventSource` repeats no data if its connection breaks between them. */
function eventsText(page: StreamPage, cursor: string): string {
  const offset = offsetText(page.next);
  const control = JSON.stringify({
    streamNextOffset: offset,
    ...(page.isLast ? { streamClosed: true } : { streamCursor: cursor }),
    ...(page.isUpToDate && { upToDate: true }),
  });
  const data = page.appends.length === 0 ? "" : `event: data\n${dataLines(page)}\nid:${offset}\n\n`;
  return `${data}event: control\ndata:${control}\nid:${offset}\n\n`;
}

/** Every kind of line break begins a new field, so a message cannot end its event. A client drops one space after the colon (HTML §9.2.6). */
function dataLines(page: StreamPage): string {
  const { buffer, byteOffset, byteLength } = bodyOfPage(page);
  const body = Buffer.from(buffer, byteOffset, byteLength);
  if (!isTextStream(page.head.type)) return `data:${body.toString("base64")}`;
  const lines = `\n${body.toString()}`.replaceAll(/(?:\r\n?|\n)( ?)/g, "\ndata:$1$1");
  return lines.slice(1);
}
