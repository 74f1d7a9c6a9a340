/** Reads one key with a request of its own, and waits for its change if the caller wants that. */

import type { Reply } from "../requests/call.ts";
import type { GetOptions, WaitOptions } from "../requests/options.ts";
import { headerOf, revisionOf } from "../requests/reply.ts";
import { ClusterPin } from "../requests/cluster-pin.ts";
import { waitInParts, type WaitPart } from "../requests/long-wait.ts";
import {
  keyPath,
  queryText,
  readParameters,
  recencyParameters,
} from "../requests/request-parts.ts";
import { KvError } from "../values/error.ts";
import { Entry } from "../values/entry.ts";
import { millisecondsOf } from "../values/time.ts";
import type { RequestPort } from "../requests/port.ts";

type Read = RequestPort["read"];

/** The start of a wait without `after`. It lies before the later writes of the client (`watch/watch-start.ts`). */
export interface WaitStart {
  connected(): {
    readonly startRevisions: readonly number[];
    readonly failure: { readonly error: unknown } | null;
  };
  end(): void;
}

/** Resolves to undefined if the key does not exist, and to null if a wait has ended without a change. */
export async function readKey(
  read: Read,
  key: string,
  options: GetOptions & Partial<WaitOptions>,
  start: WaitStart | null = null,
): Promise<Entry | undefined | null> {
  const { wait } = options;
  const reply = await (wait === undefined
    ? replyFor(read, key, options)
    : changeOf(read, { key, start }, options as WaitOptions).finally(() => start?.end()));
  if (reply === undefined) return null;
  if (reply.status === 404) return undefined;
  const revision = revisionOf(reply);
  // The header is missing if both revisions are equal.
  const createRevision = Number(headerOf(reply, "x-kv-create-revision") ?? revision);
  return entryOf(key, reply, { revision, createRevision });
}

/** Resolves to an answer with status 200 or 404. */
const replyFor = (read: Read, key: string, options: GetOptions): Promise<Reply> =>
  read({ path: keyPath(key) + queryText(readParameters(options)), also: [404] }, options);

/** Resolves to an answer with status 200 or 404, or to undefined if the wait has ended without a change. */
async function changeOf(
  read: Read,
  { key, start }: { readonly key: string; readonly start: WaitStart | null },
  options: WaitOptions,
): Promise<Reply | undefined> {
  let after = options.after?.toString();
  const pin = ClusterPin.ofRevision(options.after);
  const ask = async (part: WaitPart): Promise<Reply | undefined> => {
    const path = keyPath(key) + queryText({ ...recencyParameters(options), after });
    const reply = await read({ path, also: [404, 304], ...part, pin, isWaiting: true }, options);
    if (reply.status !== 304) return reply;
    const started = after === undefined ? start?.connected() : undefined;
    if (started?.failure) throw started.failure.error;
    // A change between two requests must end the wait too.
    after = headerOf(reply, "x-kv-revision") ?? after;
    const [startRevision = Infinity] = started?.startRevisions ?? [];
    if (startRevision < Number(after)) after = String(startRevision);
    return undefined;
  };
  try {
    // Without a revision, a change would be missed while a node is frozen. So the first request only fetches one.
    return await waitInParts(
      millisecondsOf(options.wait, "wait"),
      ask,
      after === undefined ? 1 : undefined,
    );
  } catch (error) {
    if (!KvError.is(error, "compacted")) throw error;
    // The key of another cluster counts as changed.
    return replyFor(read, key, options);
  }
}

export function entryOf(
  key: string,
  reply: Reply,
  revisions: { readonly revision: number; readonly createRevision?: number },
): Entry {
  const seconds = headerOf(reply, "x-ttl");
  const date = seconds === null ? null : headerOf(reply, "x-expires-at");
  return new Entry({
    key,
    value: reply.bytes,
    ...revisions,
    contentType: headerOf(reply, "content-type") ?? undefined,
    ttlMs: seconds === null ? undefined : Math.round(1000 * Number(seconds)),
    expiresAtMs: date === null ? undefined : Date.parse(date),
  });
}
