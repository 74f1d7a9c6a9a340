/** `/v1/queues`: lists and deletes the queues whose names begin with a prefix. */

import * as v from "valibot";
import { assert } from "../../../base/assert.ts";
import { operation, ownCommand, type Declaration } from "../../../api/operations/command.ts";
import {
  lastOfCursor,
  listedPartOf,
  namePageFields,
  revisedFields,
} from "../../../api/operations/listing-fields.ts";
import type { Reach } from "../../../api/operations/operation.ts";
import {
  deleteAllParts,
  deletedPrefix,
  foreignCursor,
  prefixDeletion,
  rightProblem,
} from "../../../api/operations/prefix-deletion.ts";
import { recentAnswer, recentKind } from "../../../api/operations/read-fields.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { cursorAfter, cursorIf } from "../../../api/query.ts";
import { mergedItems } from "../../../api/shards/merged-page.ts";
import { badRequest, conflict, notApplied } from "../../../store/failure.ts";
import { namedObject, withTraits } from "../../../store/field.ts";
import { nothing, reply } from "../../../store/format/reply-forms.ts";
import { renderKey } from "../../../store/format/terminal-text.ts";
import type { ListedPart } from "../../../store/options.ts";
import { originOfFailed } from "../state/job-rows.ts";
import { findQueues } from "../store/queue-search.ts";
import { deleteQueue } from "./queue-deletion.ts";

/** Each name costs several reads. */
const pageQueuesMax = 200;

/** `mail/failed` belongs to the queue `mail`, so the prefix `mail/` does not select it. */
function isSelected(queue: string, prefix: string): boolean {
  const origin = originOfFailed(queue);
  return origin === null ? queue.startsWith(prefix) : isSelected(origin, prefix);
}

/** The read of keys checks the right, and makes this node recent enough for the search. */
async function queuesIn({ port, node }: Reach, part: ListedPart) {
  const read = await port.store.list({ prefix: part.prefix, limit: 1, keysOnly: true });
  if (!read.ok) return read;
  const names: string[] = [];
  for (let { after } = part, more = true; more;) {
    const limit = part.limit - names.length;
    const found = await findQueues(node.replica, { ...part, after, limit });
    if (!found.ok) return found;
    names.push(...found.names.filter((name) => isSelected(name, part.prefix)));
    after = found.names.at(-1) ?? null;
    more = found.names.length === limit && names.length < part.limit;
  }
  return { ok: true, names, read } as const;
}

const listedQueue = namedObject("ListedQueue", { name: v.string() });

export const listQueues = operation({
  id: "listQueues",
  summary: "Lists the queues that have jobs, schedules, results, records or settings",
  description: "A page may be short or empty, and only a page without a `cursor` is the last one.",
  route: "GET /v1/queues",
  query: namePageFields,
  answer: recentKind(
    "The queues, in the order of their names.",
    namedObject("QueueList", {
      queues: v.array(listedQueue),
      cursor: v.optional(v.string()),
      ...revisedFields,
    }),
  ),
  shardBy: ({ prefix = "" }) => ({ selection: { prefix } }),
  overShards: mergedItems("queues", ({ name }: { readonly name: string }) => name),
  async run(_, asked, call) {
    const part = listedPartOf(asked);
    if (!part.ok) return part;
    if (`${part.prefix}${part.after}`.includes("\0"))
      return badRequest("`prefix` or `cursor` has a NUL; remove it", "prefix");
    const limit = Math.min(part.limit, pageQueuesMax);
    const found = await queuesIn(call, { ...part, limit });
    if (!found.ok) return found;
    const { names, read } = found;
    const page = { queues: names.map((name) => ({ name })), ...cursorIf(names[limit - 1] ?? null) };
    return recentAnswer({ ...page, revision: read.revision }, read, {});
  },
});

/** A running handler may add a job to a queue that is already deleted. So the deletion ends only when a pass finds no queue. */
const passesMax = 4;

/** The place of a deletion. Without `key`, the `queue` is done, or is empty at the start of a pass. */
interface Place {
  readonly pass: number;
  readonly queue: string;
  /** The `after` of the deletion of that queue. It is empty before the first part. */
  readonly key?: string | undefined;
}

const cursorOf = ({ pass, queue, key }: Place): string =>
  cursorAfter([pass, queue, ...(key === undefined ? [] : [key])].join("\0"));

function placeIn(cursor: string, prefix: string): Place | null {
  const [pass = "", queue = "", key, ...more] = lastOfCursor(cursor).split("\0");
  const isOwn = isSelected(queue, prefix) || (queue === "" && key === undefined);
  return /^\d$/.test(pass) && isOwn && more.length === 0
    ? { pass: Number(pass), queue, key }
    : null;
}

const stillInUse = (queue: string) =>
  conflict(
    `the queue ${renderKey(queue)} still gets new jobs or settings; stop the programs that write it, and delete again`,
  );

const deleteQueues = operation({
  id: "deleteQueues",
  summary: "Deletes the queues whose names begin with a prefix",
  route: "DELETE /v1/queues",
  ...prefixDeletion,
  errors: { 409: "Programs keep adding jobs to these queues." },
  async run({ store }, { prefix, cursor }, call) {
    const place = cursor === undefined ? { pass: 0, queue: "" } : placeIn(cursor, prefix);
    if (place === null) return foreignCursor;
    const problem = cursor === undefined ? await rightProblem(store, prefix) : null;
    if (problem !== null) return problem;
    const { pass, queue, key } = place;
    const goOn = (next: Place, deleted = 0) =>
      ({ ok: true, deleted, cursor: cursorOf(next) }) as const;
    // The cursor names the queue before its first write, so that a retry cannot reach another queue.
    if (key === undefined) {
      const found = await queuesIn(call, { prefix, after: queue || null, limit: 1 });
      if (!found.ok) return notApplied(found);
      const [next] = found.names;
      if (next === undefined)
        return queue === "" ? { ok: true, deleted: 0 } : goOn({ pass: pass + 1, queue: "" });
      return pass >= passesMax ? stillInUse(next) : goOn({ pass, queue: next, key: "" });
    }
    const done = await deleteQueue.run?.(call.port, { queue, after: key || undefined }, call);
    assert(done !== undefined && !(done instanceof Response) && "ok" in done, "it has a result");
    if (!done.ok) return done;
    if (done.more) return goOn({ pass, queue, key: done.after ?? "" });
    return goOn({ pass, queue }, pass === 0 ? 1 : 0);
  },
});

const listCommand = ownCommand({
  name: "job queues",
  help: "List the queues",
  example: "job queues t/acme/",
  fields: { prefix: withTraits(v.optional(v.string()), { label: "PREFIX" }) },
  words: ["prefix"],
  isWrite: false,
  async run(store, { prefix }, signal) {
    const queues: { readonly name: string }[] = [];
    let cursor: string | undefined;
    do {
      const sent = await sendOperation(store, listQueues, { prefix, cursor }, { signal });
      if (!sent.ok) return sent;
      queues.push(...sent.answer.queues);
      cursor = sent.answer.cursor && lastOfCursor(sent.answer.cursor);
    } while (cursor !== undefined);
    if (queues.length === 0) return nothing("no queues", { queues });
    return reply(() => queues.map(({ name }) => renderKey(name)).join("\n"), { queues });
  },
});

const deleteCommand = ownCommand({
  name: "job delrange",
  help: "Delete all queues whose names begin with PREFIX",
  example: "job delrange t/acme/",
  fields: { prefix: deletedPrefix },
  words: ["prefix"],
  isWrite: true,
  run: (store, { prefix }, signal) =>
    deleteAllParts(store, "queue", (shard, cursor) =>
      sendOperation(shard, deleteQueues, { prefix, cursor }, { signal }),
    ),
});

export const prefixDeclarations: readonly Declaration[] = [
  listQueues,
  deleteQueues,
  listCommand,
  deleteCommand,
];
