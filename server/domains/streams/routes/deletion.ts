/** Deletes the streams whose names begin with a prefix. Each request deletes one page of their listing. */

import { operation, ownCommand } from "../../../api/operations/command.ts";
import { lastOfCursor } from "../../../api/operations/listing-fields.ts";
import {
  deleteAllParts,
  deletedPrefix,
  foreignCursor,
  prefixDeletion,
  rightProblem,
} from "../../../api/operations/prefix-deletion.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { cursorAfter, cursorIf } from "../../../api/query.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { notApplied } from "../../../store/failure.ts";
import { streamOperation } from "../state/stream.ts";
import { streamOfKey, streamPrefix, streamRowsPrefix } from "../state/stream-rows.ts";

const pageStreamsMax = 100;

/** The cursor has this text before the last name, so that the first page has a cursor too. */
const mark = ">";

export const deleteStreams = operation({
  id: "deleteStreams",
  summary: "Deletes the streams whose names begin with a prefix",
  route: "DELETE /v1/streams",
  ...prefixDeletion,
  async run({ store }, { prefix, cursor }, { once }) {
    const place = cursor === undefined ? mark : lastOfCursor(cursor);
    if (place !== mark && !place.startsWith(mark + prefix)) return foreignCursor;
    const problem = cursor === undefined ? await rightProblem(store, prefix) : null;
    if (problem !== null) return problem;
    const page = await store.list({
      prefix: streamRowsPrefix + prefix,
      delimiter: "\0",
      after: place === mark ? null : streamPrefix(place.slice(mark.length)),
      limit: pageStreamsMax,
      keysOnly: true,
    });
    if (!page.ok) return notApplied(page);
    const names = page.prefixes.flatMap((key) => streamOfKey(key) ?? []);
    if (names.length === 0) return { ok: true, deleted: 0 };
    // The streams of a shard have different shard keys, so each needs its own transaction.
    const deletions = names.map((name) => transactionOf([], streamOperation(name, "delete")));
    const done = await store.transactEach(deletions, once);
    if (!done.ok) return done;
    const committed = done.results.filter((each) => each.op === "transaction");
    const deleted = committed
      .flatMap(({ results }) => results)
      .filter((each) => each.op === "stream" && each.tail !== null).length;
    // A retry gets the result of its first try, which has deleted other streams than these.
    if (committed.some(({ revision }) => revision <= page.revision))
      return { ok: true, deleted, cursor: cursorAfter(place) };
    return { ok: true, deleted, ...cursorIf(page.more ? mark + (names.at(-1) ?? "") : null) };
  },
});

export const deleteStreamsCommand = ownCommand({
  name: "stream delrange",
  help: "Delete all streams whose names begin with PREFIX",
  example: "stream delrange chats/",
  fields: { prefix: deletedPrefix },
  words: ["prefix"],
  isWrite: true,
  run: (store, { prefix }, signal) =>
    deleteAllParts(store, "stream", (shard, cursor) =>
      sendOperation(shard, deleteStreams, { prefix, cursor }, { signal }),
    ),
});
