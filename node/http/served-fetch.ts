/**
 * `fetch` of a node in another program. The server of that program has the connections and their time limits. The rest is
 * as on the HTTP port: the size of a body is limited, a client that leaves stops to wait, and an exception ends only its
 * request.
 */

import { Buffer } from "node:buffer";
import { isFolderPath, pathOf, targetOf } from "../../server/store/format/key-path.ts";
import { isWrite } from "../../server/api/http/answer.ts";
import { problemResponse } from "../../server/api/http/problem.ts";
import { bodyTooLarge } from "../../server/api/http/rejections.ts";
import { bodyBytesMax, type HttpApp } from "../../server/app/app.ts";
import { badRequest, bugFailure, isCutOff, type Failure } from "../../server/store/failure.ts";
import { withTurns } from "./event-loop-turns.ts";
import { withObservedBody } from "./observed-body.ts";

const unreadable = badRequest("the body cannot be read to its end; send the request again");

/** Never rejects. */
export async function servedFetch(
  request: Request,
  app: Pick<HttpApp, "fetch">,
  onBug: (error: unknown) => void,
): Promise<Response> {
  const target = targetOf(request, undefined);
  try {
    const body = await bodyOf(request, target);
    const requester = { disconnectSignal: () => request.signal };
    const response = await withTurns(app.fetch(request, { target, body, requester }));
    if (!isStreamed(response, target)) return response;
    return withObservedBody(response, { onFailure: (error) => isCutOff(error) || onBug(error) });
  } catch (error) {
    onBug(error);
    return problemResponse(bugFailure, { write: isWrite(request.method, target) });
  }
}

async function bodyOf({ body }: Request, target: string): Promise<Uint8Array | Failure> {
  const bytesMax = bodyBytesMax(target);
  const parts: Uint8Array[] = [];
  let bytes = 0;
  try {
    for await (const part of (body ?? []) as AsyncIterable<Uint8Array>) {
      bytes += part.byteLength;
      if (bytes > bytesMax) return bodyTooLarge(bytesMax, target);
      parts.push(part);
    }
    return Buffer.concat(parts);
  } catch {
    return unreadable;
  }
}

/** Whether the routes still run while the body is read. */
const isStreamed = ({ headers }: Response, target: string): boolean =>
  headers.has("x-accel-buffering") ||
  /ndjson|sqlite/.test(headers.get("content-type") ?? "") ||
  isFolderPath(pathOf(target));
