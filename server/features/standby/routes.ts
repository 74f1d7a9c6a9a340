/**
 * The paths of standbys:
 *
 *     GET  /v1/log                        the cluster of this node and its newest entry; with `?newest`, that
 *                                         of the cluster
 *     GET  /v1/log?after=N&term=T         a stream of the entries after N
 *     GET  /v1/log/copy                   a stream of the whole state
 *     GET  /v1/followers                  the standbys of this node
 *     POST /v1/followers/NAME/ACTION      suspend, resume
 *     GET  /v1/standby                    on a standby: how far it is
 *     POST /v1/standby/ACTION             on a standby: suspend, resume, off, promote
 *     PUT  /v1/standby/rate               on a standby: `{"bytes": N}`, the maximum in a second
 */

import { responseOf, unbuffered, type RequestHead } from "../../api/http/answer.ts";
import { methodNotAllowed, problemResponse } from "../../api/http/problem.ts";
import { pathOf, queryOf } from "../../store/format/key-path.ts";
import { parseJson } from "../../store/format/json-fields.ts";
import { index, term } from "../../raft/entry.ts";
import {
  badRequest,
  invalidValue,
  shownName,
  type Failure,
  type Result,
} from "../../store/failure.ts";
import {
  rateBytesMax,
  rateBytesMin,
  type FollowRequest,
  type SourcePort,
  type StandbyChange,
  type StandbyPort,
} from "../../store/standby.ts";

export interface StandbyCall {
  readonly head: RequestHead;
  readonly target: string;
  readonly body: Uint8Array | Failure;
  /** The IP address of the client. */
  readonly address?: string | undefined;
}

export async function answerLog(
  { head, target, address }: StandbyCall,
  port: SourcePort,
): Promise<Response> {
  if (head.method !== "GET") return responseOf(methodNotAllowed(head.method, "GET"));
  const query = new URLSearchParams(queryOf(target));
  const isCopy = pathOf(target) === "/v1/log/copy";
  const unknown = unknownIn(query, [...(isCopy ? copyNames : logNames), "rate", "name"]);
  if (unknown !== null) return problemResponse(unknown);
  if (!isCopy && !query.has("after"))
    return answered(await port.source(query.has("newest")), ({ source }) => source);
  const asked = followRequestOf(query, isCopy, address ?? null);
  if (!asked.ok) return problemResponse(asked);
  const answer = await port.follow(asked.request);
  if (!answer.ok) return problemResponse(answer);
  const headers = { "Content-Type": "application/vnd.kv.log", ...unbuffered };
  return new Response(answer.body, { headers });
}

export async function answerFollowers(
  { head, target }: StandbyCall,
  port: SourcePort,
): Promise<Response> {
  const path = pathOf(target);
  if (path === "/v1/followers") {
    if (!isRead(head)) return responseOf(methodNotAllowed(head.method, "GET, HEAD"));
    return answered(await port.followers(), ({ followers }) => ({ followers }));
  }
  const [, name = "", kind] = /^\/v1\/followers\/([^/]+)\/(suspend|resume)$/.exec(path) ?? [];
  if ((kind !== "suspend" && kind !== "resume") || !followerName.test(name)) {
    const detail = "no such path; use /v1/followers/NAME/ with suspend or resume";
    return problemResponse({ ok: false, code: "not_found", detail }, { write: !isRead(head) });
  }
  if (head.method !== "POST") return responseOf(methodNotAllowed(head.method, "POST"));
  const changed = await port.changeFollower({ name, kind });
  return answered(changed, ({ followers }) => ({ followers }), true);
}

export async function answerStandby(
  { head, target, body }: StandbyCall,
  port: StandbyPort,
): Promise<Response> {
  const action = pathOf(target).slice("/v1/standby".length + 1);
  const { method } = head;
  switch (action) {
    case "":
      if (!isRead(head)) return responseOf(methodNotAllowed(method, "GET, HEAD"));
      return answered(await port.standby(), ({ standby }) => standby);
    case "suspend":
    case "resume":
    case "off":
      if (method !== "POST") return responseOf(methodNotAllowed(method, "POST"));
      return changed(port, { kind: action });
    case "promote": {
      if (method !== "POST") return responseOf(methodNotAllowed(method, "POST"));
      const query = new URLSearchParams(queryOf(target));
      const unknown = unknownIn(query, ["force"]);
      if (unknown !== null) return problemResponse(unknown, asWrite);
      return answered(await port.promote(query.has("force")), ({ promoted }) => promoted, true);
    }
    case "rate": {
      if (method !== "PUT") return responseOf(methodNotAllowed(method, "PUT"));
      const rate = rateIn(body);
      return rate.ok
        ? changed(port, { kind: "rate", rateBytes: rate.rateBytes })
        : problemResponse(rate, asWrite);
    }
    default: {
      const detail = "no such path; use /v1/standby/ with suspend, resume, rate, off or promote";
      return problemResponse({ ok: false, code: "not_found", detail }, { write: !isRead(head) });
    }
  }
}

const followerName = /^[\w.-]{1,64}$/;
const asWrite = { write: true };
const isRead = ({ method }: RequestHead): boolean => method === "GET" || method === "HEAD";

const changed = async (port: StandbyPort, change: StandbyChange): Promise<Response> =>
  answered(await port.changeStandby(change), ({ standby }) => standby, true);

function answered<T extends object>(
  answer: Result<T>,
  shown: (answer: T) => unknown,
  write = false,
): Response {
  if (!answer.ok) return problemResponse(answer, { write });
  const headers = { "Content-Type": "application/json", "Cache-Control": "no-store" };
  return new Response(JSON.stringify(shown(answer)), { headers });
}

const logNames = ["newest", "after", "term"];
const copyNames = ["id", "offset"];

function unknownIn(query: URLSearchParams, names: readonly string[]): Failure | null {
  const unknown = [...query.keys()].find((name) => !names.includes(name));
  if (unknown === undefined) return null;
  const name = shownName(unknown);
  return badRequest(`there is no parameter \`${name}\` here; use ${names.join(", ")}`, name);
}

function followRequestOf(
  query: URLSearchParams,
  isCopy: boolean,
  address: string | null,
): Result<{ readonly request: FollowRequest }> {
  const numbers: number[] = [];
  for (const name of [...(isCopy ? copyNames : ["after", "term"]), "rate"]) {
    const text = query.get(name);
    const isMissing = text === null && (isCopy || name === "rate");
    if (!isMissing && !/^\d{1,15}$/.test(text ?? ""))
      return invalidValue(name, text, "a whole number");
    numbers.push(Number(text));
  }
  const [first = 0, second = 0, rate = 0] = numbers;
  if (query.has("rate") && rate < rateBytesMin)
    return invalidValue("rate", rate, `at least ${rateBytesMin}`);
  const name = query.get("name") ?? "unnamed";
  if (!followerName.test(name))
    return invalidValue("name", name, "1 to 64 letters, digits, `.`, `_` and `-`");
  const common = { name, address, rateBytes: query.has("rate") ? rate : null };
  if (!isCopy) {
    const position = { after: index(first), term: term(second) };
    return { ok: true, request: { ...common, kind: "entries", ...position } };
  }
  const part = query.has("id") ? { id: first, offset: second } : null;
  return { ok: true, request: { ...common, kind: "copy", part } };
}

function rateIn(body: Uint8Array | Failure): Result<{ readonly rateBytes: number | null }> {
  if (!(body instanceof Uint8Array)) return body;
  const parsed = parseJson(body);
  if (!parsed.ok) return parsed;
  const bytes = (parsed.value as { readonly bytes?: unknown } | null)?.bytes;
  const right = `a whole number from ${rateBytesMin} to ${rateBytesMax}, or null for no limit`;
  if (bytes === null) return { ok: true, rateBytes: null };
  const isRate = Number.isInteger(bytes) && Number(bytes) >= rateBytesMin;
  return isRate && Number(bytes) <= rateBytesMax
    ? { ok: true, rateBytes: Number(bytes) }
    : invalidValue("bytes", bytes ?? "missing", right);
}
