/** A stream of JSON lines from the nodes, such as a watch, over as many connections as it takes. */

import type { ClusterPin } from "../requests/cluster-pin.ts";
import { isOfOtherCluster, isPassing, KvError, objectIn } from "../values/error.ts";
import type { Requests } from "../requests/port.ts";
import { pause, untilSilent } from "../values/time.ts";
import { stoppable } from "./stoppable.ts";

export interface LineReader<T> {
  /** Returns the path for the next connection, with the place from which it continues. */
  readonly path: () => string;
  /** Set it if the path names a revision. The stream then ends with `compacted` if another cluster answers. */
  readonly pin?: ClusterPin;
  /** Set it if `read` keeps a position for each shard. Without it, a node rejects a watch over several shards. */
  readonly readsShards?: boolean;
  /** Called before each connection. */
  readonly begin?: () => void;
  /** Returns what a line says. Null if the caller does not need it. */
  readonly read: (json: Readonly<Record<string, unknown>>) => T | null;
}

/** Nodes send a line at least every five seconds. After this time without one, the connection is lost. */
const silenceMs = 15_000;
/** The average pause between two connections. */
const pauseMs = 200;
/** Maximum length of a line. The longest one has two values of maximum size, with every byte escaped. */
const lineCharactersMax = 32 << 20;

/**
 * Yields what the lines say, in batches as they arrive. If the first connection fails, it throws. Later
 * connections are tried until one succeeds. When one of `signals` aborts, it throws `aborted`.
 */
export const follow = <T>(
  requests: Requests,
  reader: LineReader<T>,
  signals: readonly AbortSignal[],
): AsyncGenerator<readonly T[], never> =>
  stoppable((stop) => batchesOf(requests, reader, [...signals, stop]));

async function* batchesOf<T>(
  requests: Requests,
  reader: LineReader<T>,
  signals: readonly AbortSignal[],
): AsyncGenerator<readonly T[], never> {
  const wholeSignal = AbortSignal.any([...signals]);
  let lostAt: string | null = null;
  for (;;) {
    const given = new AbortController();
    const signal = AbortSignal.any([wholeSignal, given.signal]);
    reader.begin?.();
    try {
      const headers = { Accept: `application/x-ndjson${reader.readsShards ? "; shards=all" : ""}` };
      const read = { method: "GET", write: false, repeatable: true, isResumable: true } as const;
      const call = { ...read, path: reader.path(), headers, signal, pin: reader.pin };
      const { url, response } = await requests.open(call, { lostAt });
      lostAt = url;
      for await (const lines of linesOf(response, given)) {
        const found = lines.flatMap((line) => reader.read(objectIn(line)) ?? []);
        if (found.length > 0) yield found;
        // Many lines may have arrived before the signal.
        if (wholeSignal.aborted) throw ended(wholeSignal);
      }
    } catch (error) {
      if (wholeSignal.aborted) throw ended(wholeSignal);
      if (!mayResume(error, lostAt === null)) throw error;
    } finally {
      given.abort();
    }
    await pause(pauseMs * (0.5 + Math.random()), wholeSignal);
    if (wholeSignal.aborted) throw ended(wholeSignal);
  }
}

const ended = ({ reason }: AbortSignal): KvError =>
  new KvError("aborted", "the watch was aborted", { cause: reason });

function mayResume(error: unknown, isFirst: boolean): boolean {
  if (!KvError.is(error)) return true;
  const { code, field } = error;
  if (code === "compacted") return false;
  // A node that has applied less than the last one rejects our revision, because it is in its future.
  if (code === "bad_request") return !isFirst && field === "since";
  // A node whose cluster has not formed yet rejects a request that names a cluster.
  return !isFirst && (code === "internal" || isOfOtherCluster(error) || isPassing(error));
}

async function* linesOf(
  response: Response,
  given: AbortController,
): AsyncGenerator<readonly string[]> {
  const text = response.body?.pipeThrough(new TextDecoderStream());
  if (text === undefined) return;
  let rest = "";
  for await (const value of untilSilent(text, silenceMs, given)) {
    const lines = (rest + value).split("\n");
    rest = lines.pop() ?? "";
    if (rest.length > lineCharactersMax) {
      throw new KvError("protocol", "the line is longer than any line of a node");
    }
    yield lines;
  }
}
