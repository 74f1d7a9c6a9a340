/** Reads the streams of an export, page by page, and makes their lines (`stream-lines.ts`). */

import { lastOfCursor } from "../../server/api/operations/listing-fields.ts";
import type { ListedStream } from "../../server/domains/streams/routes/listing.ts";
import { offsetOfText } from "../../server/domains/streams/state/stream.ts";
import { endOfOutput, jobOfOwner } from "../../server/domains/streams/state/stream-owner.ts";
import { conflict } from "../../server/store/failure.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import { StoreRefused } from "./batches.ts";
import type { ExportPages } from "./export-pages.ts";
import type { StreamPart, StreamStart } from "./stream-lines.ts";

interface StreamExport {
  /** Whether the export has the jobs of this queue. */
  readonly hasQueue: (queue: string) => boolean;
  /** Is called for each open output whose job the export lacks. */
  readonly onOutputEnded: () => void;
}

/** Yields the lines of one page at a time. Without its job, nothing would end an output, so it ends here. Throws a `StoreRefused`. */
export async function* streamParts(
  pages: ExportPages,
  { hasQueue, onOutputEnded }: StreamExport,
): AsyncGenerator<StreamPart[]> {
  let after: string | undefined;
  do {
    const { streams, cursor } = await pages.streamsAfter(after);
    for (const { name, owner, offset, closed } of streams) {
      const job = closed ? null : jobOfOwner(owner);
      const tail = job === null || hasQueue(job.queue) ? null : offsetOfText(offset);
      const end = tail && endOfOutput(owner, tail);
      if (end !== null) onOutputEnded();
      if (end !== "delete") yield* partsOf(pages, name, end === "close");
    }
    after = cursor && lastOfCursor(cursor);
  } while (after !== undefined);
}

function startOf(stream: ListedStream, first: string, closes: boolean): StreamStart {
  const { name: kvStream, contentType, ttlMs, expiresAtMs, keepMs, owner } = stream;
  const expiresInMs = expiresAtMs && stream.expiresInMs;
  const settings = { contentType, ttlMs, expiresAtMs, expiresInMs, keepMs, owner };
  const awaitsJob = !closes && !stream.closed && jobOfOwner(owner) !== null;
  return { kvStream, first, ...settings, ...(awaitsJob && { awaitsJob }) };
}

/** Without a history, the stream may change between two pages. */
async function* partsOf(
  pages: ExportPages,
  kvStream: string,
  closes: boolean,
): AsyncGenerator<StreamPart[]> {
  for (let offset: string | undefined; ;) {
    const page = await pages.appendsAfter(kvStream, offsetOfText(offset ?? "") ?? undefined);
    const { stream, appends, more } = page;
    if (stream === undefined && offset === undefined) return;
    const first = appends[0]?.after ?? stream?.offset;
    if (stream === undefined || first === undefined || first !== (offset ?? first)) {
      const detail = `the stream ${renderKey(kvStream)} was deleted, restarted or trimmed during the export, and the nodes keep no history`;
      throw new StoreRefused(conflict(detail));
    }
    yield [
      ...(offset === undefined ? [startOf(stream, first, closes)] : []),
      ...appends.map((append) => ({ kvStream, ...append })),
      ...(more ? [] : [{ kvStream, last: stream.offset, closed: closes || stream.closed }]),
    ];
    if (!more) return;
    offset = appends.at(-1)?.offset ?? first;
  }
}
