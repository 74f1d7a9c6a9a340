/** The requests about streams. None of them renews the time to live of a stream, so an open tab keeps no stream alive. */

import type { JsonEntry } from "../client/values/entry.ts";
import { readableBelow, tabMayRead } from "./access.ts";
import { askNode, change, codeOf, withQuery, type QueryParameters } from "./api.ts";
import { dataPath } from "./keyspace-choice.ts";

export interface ListedStream {
  readonly name: string;
  readonly contentType: string;
  /** The last offset. */
  readonly offset: string;
  readonly closed: boolean;
  readonly ttlMs?: number;
  readonly expiresAtMs?: number;
  readonly expiresInMs?: number;
  readonly keepMs?: number;
  readonly owner?: string;
}

/** In a stream of JSON, the value is an array of messages. */
export interface ListedAppend extends Pick<JsonEntry, "value" | "valueBase64"> {
  readonly after: string;
  readonly offset: string;
}

/** It has at most 1 MiB of values. */
export interface AppendsPage {
  readonly stream?: ListedStream;
  readonly appends: readonly ListedAppend[];
  readonly more: boolean;
}

const askStreams = (asked: QueryParameters, signal: AbortSignal) =>
  askNode<{ streams: ListedStream[]; cursor?: string }>(withQuery(dataPath("/v1/streams"), asked), {
    signal,
  });

export const streamNamed = async (
  name: string,
  signal: AbortSignal,
): Promise<ListedStream | undefined> => (await askStreams({ name }, signal)).streams[0];

/** False also if no stream can have this name, or if the token may not read it. */
export async function hasStream(name: string, signal: AbortSignal): Promise<boolean> {
  if (name === "" || !(await tabMayRead(name))) return false;
  try {
    return (await streamNamed(name, signal)) !== undefined;
  } catch (error) {
    if (codeOf(error) === "bad_request") return false;
    throw error;
  }
}

export const appendsPage = (asked: QueryParameters, signal: AbortSignal): Promise<AppendsPage> =>
  askNode(withQuery(dataPath("/v1/streams/appends"), asked), { signal });

export interface StreamSearch {
  readonly begin: string;
  /** No index serves this condition, so the page reads the streams and tests each one. */
  readonly fits?: ((stream: ListedStream) => boolean) | undefined;
  readonly cursor?: string | undefined;
  readonly streamsMax: number;
}

export interface FoundStreams {
  /** A search with `fits` keeps all finds of its last response, so it may have more than `streamsMax`. */
  readonly streams: readonly ListedStream[];
  /** Undefined if the search has ended. */
  readonly cursor?: string;
}

/** After this many requests, a search pauses. */
const requestsMax = 10;
const searchedPerRequest = 200;

/** Searches all prefixes that the token may read. A cursor has the position of a prefix, and the cursor of the nodes. */
export async function searchStreams(
  { begin, fits, cursor: first = "0:", streamsMax }: StreamSearch,
  signal: AbortSignal,
): Promise<FoundStreams> {
  const prefixes = await readableBelow(begin);
  const streams: ListedStream[] = [];
  let [at, cursor] = [Number.parseInt(first), first.slice(first.indexOf(":") + 1)];
  for (let requests = 0, prefix; (prefix = prefixes[at]) !== undefined; requests++) {
    if (streams.length >= streamsMax || requests === requestsMax)
      return { streams, cursor: `${at}:${cursor}` };
    const limit = String(fits ? searchedPerRequest : streamsMax - streams.length);
    const page = await askStreams({ prefix, cursor, limit }, signal);
    streams.push(...page.streams.filter(fits ?? Boolean));
    [at, cursor] = page.cursor === undefined ? [at + 1, ""] : [at, page.cursor];
  }
  return { streams };
}

/** The job whose output the stream is (`server/domains/streams/state/stream-owner.ts`). Null for other streams. */
export function jobOfStream({ owner = "" }: ListedStream): { queue: string; id: string } | null {
  const [, queue, id] = /^job:([^/]+)\/([^/]+)\//.exec(owner) ?? [];
  if (queue === undefined || id === undefined) return null;
  try {
    return { queue: decodeURIComponent(queue), id: decodeURIComponent(id) };
  } catch {
    // A program may choose any owner.
    return null;
  }
}

/** The part of an offset that changes when its stream is restarted, or is deleted and created again. */
export const startOf = (offset: string): string | undefined => offset.split("_")[0];

/** Resolves to false if the stream has ended or has begun again. The nodes have no such condition, so it is read just before. */
export async function deleteStream(shown: ListedStream, signal: AbortSignal): Promise<boolean> {
  const present = await streamNamed(shown.name, signal);
  if (present === undefined || startOf(present.offset) !== startOf(shown.offset)) return false;
  const body = { then: [{ op: "deleteStream", stream: shown.name }] };
  await change(dataPath("/v1/txn"), { method: "POST", body, signal });
  return true;
}
