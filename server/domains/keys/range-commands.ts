/** The commands on many keys: `list`, `count`, `delrange` and `watch`. */

import * as v from "valibot";
import { deletionProblem, queueChoices } from "../../../client/wire/deletion-rule.ts";
import { firstKey } from "../../../client/wire/key-order.ts";
import type { StreamLine } from "../../api/operations/command.ts";
import { booleanField, onceField, onceFlag } from "../../api/operations/common-fields.ts";
import { limitField } from "../../api/operations/listing-fields.ts";
import { revisionField } from "../../api/operations/read-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { rangeRowsMax } from "../../state/commands/transaction.ts";
import { deleteInSlices, smallSliceRows } from "../../store/delete-slices.ts";
import { shardByShard, revisionsOfParts } from "../../store/shard-by-shard.ts";
import { notApplied, partlyApplied, type Failure, type Result } from "../../store/failure.ts";
import { withTraits } from "../../store/field.ts";
import { eventJson } from "../../store/format/event-json.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { renderKey, renderListedValue, shorten } from "../../store/format/terminal-text.ts";
import type { DeleteRowsOptions, RowSelection } from "../../store/options.ts";
import type { DeleteRangeAnswer, Store } from "../../store/store.ts";
import type { WatchBatches, WatchEvent, WatchOver } from "../../store/watching.ts";
import { definedIn, keyReadFields } from "./fields.ts";
import { countRange, deleteRange } from "./range.ts";
import {
  askedRecency,
  boundFlagFields,
  boundFlags,
  boundsProblem,
  keyCommand,
  keyFlag,
  keyReadFlags,
  prefixWord,
} from "./words.ts";
import { countInParts, type AskCount } from "../../api/operations/row-listing.ts";
import { leftInRange } from "../../api/operations/left-in-range.ts";

const rangeFields = { prefix: v.optional(prefixWord), ...boundFlagFields };
const limitFlag = { limit: "Maximum number of keys" };

export const listCommand = keyCommand({
  name: "list",
  help: "List keys and values",
  example: "list user/ --limit 10 --reverse",
  inShell: { example: "kv list user/ --limit 10 --reverse -o json" },
  fields: {
    ...rangeFields,
    limit: v.optional(limitField),
    after: keyFlag,
    reverse: v.optional(booleanField),
    keysOnly: v.optional(booleanField),
    delimiter: v.optional(
      withTraits(v.pipe(v.string(), v.nonEmpty("text, such as /")), { label: "TEXT" }),
    ),
    oneInstant: v.optional(booleanField),
    latest: v.optional(booleanField),
    ...keyReadFields,
  },
  words: ["prefix"],
  flags: {
    ...boundFlags,
    ...limitFlag,
    after: "Continue a listing after this key",
    reverse: "List in descending order",
    keysOnly: "Show keys without values",
    delimiter: "Group keys by their text up to this delimiter",
    oneInstant: "Fail unless all pages have one revision",
    latest: "Read each page at the newest revision",
    ...keyReadFlags,
  },
  check({ prefix = "", after, latest, oneInstant, revision, ...bounds }) {
    if (latest === true && (oneInstant === true || revision !== undefined)) {
      const other = oneInstant === true ? "--one-instant" : "--revision";
      return { at: "latest", problem: [`--latest contradicts ${other}`, "remove one of them"] };
    }
    if (after === undefined || after.startsWith(prefix)) return boundsProblem(bounds);
    const [key, start] = [after, prefix].map((text) => renderKey(shorten(text)));
    const detail = `--after ${key} does not begin with the prefix ${start}`;
    return { at: "after", problem: [detail, "use the last key of the previous listing"] };
  },
  isWrite: false,
  listing: ({
    prefix = "",
    start,
    end,
    limit,
    after,
    reverse,
    keysOnly,
    delimiter,
    oneInstant,
    latest,
    ...recency
  }) => ({
    ...definedIn({ prefix, start, end, limit, after, reverse, keysOnly, delimiter, oneInstant }),
    ...askedRecency(recency),
    instantOfEachShard: latest !== true,
    ...(recency.revision === undefined && { hidesPastDates: true }),
  }),
});

export const countCommand = keyCommand({
  name: "count",
  help: "Count keys",
  example: "count user/",
  fields: { ...rangeFields, ...keyReadFields },
  words: ["prefix"],
  flags: { ...boundFlags, ...keyReadFlags },
  check: boundsProblem,
  isWrite: false,
  async run(store, values, signal) {
    const ask: AskCount = (part) =>
      sendOperation(store, countRange, { ...values, ...part, count: true }, { signal });
    const sent = await countInParts(ask, store.showProgress);
    return sent.ok ? reply(() => String(sent.answer.count), sent.answer) : sent;
  },
});

const limitOverShards: Failure = {
  ok: false,
  code: "cross_shard",
  detail: "--limit concerns one shard; leave it out, or use a prefix with a whole shard key",
};

export const delrangeCommand = keyCommand({
  name: "delrange",
  usage: "delrange PREFIX",
  help: "Delete all keys with a prefix",
  example: "delrange user/",
  inShell: {
    usage: "delrange [prefix]",
    help: "Delete all keys with a prefix, or from --start to --end",
  },
  fields: {
    ...rangeFields,
    all: v.optional(booleanField),
    queues: v.optional(
      withTraits(v.picklist(queueChoices, "keep or delete"), { label: "keep|delete" }),
    ),
    limit: v.optional(limitField),
    ...onceField,
  },
  words: ["prefix"],
  flags: {
    ...boundFlags,
    all: "Delete all keys of the keyspace; streams and series stay",
    queues: "Keep or delete the queues in the range",
    ...limitFlag,
    ...onceFlag,
  },
  check({ prefix, start, end, all }) {
    const unclear = deletionProblem({ prefix, start, end, all }, { all: "--all" });
    if (unclear === null) return boundsProblem({ start, end });
    if (unclear.field === "all") {
      const detail = "--all cannot be combined with a prefix, --start or --end";
      return { at: "all", problem: [detail, "use one of them"] };
    }
    if (prefix === undefined)
      return { problem: ["delrange needs a prefix", "for example: delrange user/"] };
    const advice =
      (start ?? end) ? "set it, or leave it out" : "to delete all keys, use delrange --all";
    return { at: "prefix", problem: ["the prefix is empty", advice] };
  },
  isWrite: true,
  async run(store, { limit, idempotencyKey, all, queues, ...bounds }, signal) {
    // The nodes of every version accept the range from the first key.
    const selection = all === true ? { start: firstKey } : bounds;
    const options = definedIn({ limit, idempotencyKey, signal, addresses: queues });
    const deleteIn = async (part: CommandStore) =>
      // The first keys of each shard are not the first keys of the range.
      part !== store && limit !== undefined
        ? notApplied(limitOverShards)
        : deleteAll(part, definedIn(selection), options);
    const answer = await shardByShard(store, deleteIn, { isWrite: true });
    if (!answer.ok) return answer;
    const deleted = answer.parts.reduce((sum, part) => sum + part.deleted, 0);
    const { text, json } = revisionsOfParts(answer.parts);
    // A deletion with a limit is usually one of many.
    const left = limit === undefined ? await leftInRange(store, definedIn(selection)) : [];
    const advice = deleted === 0 ? undefined : undoAdvice(answer.parts);
    return reply(
      () => `deleted ${deleted}${text}`,
      { deleted, ...json },
      { warning: [advice ?? [], left].flat().join("; ") || undefined },
    );
  },
});

/** The deletion in one shard. */
interface Deletion {
  readonly deleted: number;
  /** The revision of its last transaction. */
  readonly revision: number;
  /** The revision before its first transaction. */
  readonly revisionBefore: number;
}

/** Undefined for a single transaction, because the reply has its revision. */
function undoAdvice(parts: readonly [Deletion, ...Deletion[]]): string | undefined {
  const before = parts.map(({ revisionBefore }) => revisionBefore).join();
  const advice = `to undo it, export the keys with --revision ${before} and import them with --if-absent; that restores no jobs`;
  if (parts.length > 1)
    return `the deletion has the revisions ${parts.map(({ revision }) => revision).join()}; ${advice}`;
  const [{ revision, revisionBefore }] = parts;
  return revisionBefore === revision - 1
    ? undefined
    : `the deletion took several transactions; ${advice}`;
}

/** After a transaction that takes longer, the remaining transactions are small. */
const slowSliceMs = 1_000;

/**
 * Deletes the keys in one transaction or, if there are too many for it, in several. A `limit` is that of one transaction, and an idempotency key belongs to one request.
 */
async function deleteAll(
  store: CommandStore,
  selection: RowSelection,
  options: DeleteRowsOptions,
): Promise<Result<Deletion>> {
  let revisionBefore: number | undefined;
  let sliceRows: number = rangeRowsMax;
  const resultOf = (last: DeleteRangeAnswer): Result<Deletion> =>
    last.ok ? { ...last, revisionBefore: revisionBefore ?? last.revision } : last;
  const deleting: Pick<Store, "deleteRange"> = {
    async deleteRange(keys, { limit, addresses, idempotencyKey, signal } = {}) {
      const values = { ...keys, ...definedIn({ limit, queues: addresses }) };
      const slow = store.signalAfter(slowSliceMs);
      const sent = await sendOperation(store, deleteRange, values, { idempotencyKey, signal });
      if (slow.aborted) sliceRows = smallSliceRows;
      if (sent.ok && sent.answer.deleted > 0) revisionBefore ??= sent.answer.revision - 1;
      return sent.ok ? ({ ok: true, ...sent.answer } as DeleteRangeAnswer) : sent;
    },
  };
  const whole = await deleting.deleteRange(selection, options);
  const isOne = options.limit !== undefined || options.idempotencyKey !== undefined;
  if (whole.ok || whole.code !== "too_large" || isOne) return resultOf(whole);
  const { answer, before } = await deleteInSlices(deleting, selection, {
    ...options,
    sliceRows: () => sliceRows,
  });
  if (answer.ok || before === 0) return resultOf(answer);
  return partlyApplied(answer, `${before} keys were deleted before`);
}

const sinceFlag = withTraits(v.array(revisionField), {
  label: "REVISION",
  wordForm: "a revision, such as 12",
  fromText: (text) => text.split(",").map((each) => (/^\d+$/.test(each) ? Number(each) : each)),
});

export const watchCommand = keyCommand({
  name: "watch",
  help: "Show changes until Ctrl-C",
  example: "watch user/ --since 12",
  inShell: { help: "Print changes until Ctrl-C", example: "kv watch user/ --since 12 -o json" },
  fields: {
    ...rangeFields,
    key: keyFlag,
    since: v.optional(sinceFlag),
    prev: v.optional(booleanField),
  },
  words: ["prefix"],
  flags: {
    key: "Watch only this key",
    ...boundFlags,
    since: "Begin with the changes after this revision",
    prev: "Show the previous value too",
  },
  check(values) {
    const at = (["prefix", "start", "end"] as const).find((name) => values[name] !== undefined);
    if (values.key === undefined || at === undefined) return boundsProblem(values);
    const what = at === "prefix" ? "a prefix" : `--${at}`;
    return { at, problem: [`${what} cannot be combined with --key`, "use one of them"] };
  },
  isWrite: false,
  async follow(store, { prefix = "", prev: before, since: all = [], ...flags }, signal) {
    const from = all.length > 1 ? { sinceEach: all } : { since: all[0] };
    const selection = flags.key === undefined ? { prefix } : {};
    const answer = await store.watch({
      ...selection,
      ...definedIn({ ...flags, ...from, before }),
      signal,
    });
    return answer.ok ? { ok: true, batches: changeLines(answer.batches, before === true) } : answer;
  },
});

async function* changeLines(
  batches: WatchBatches,
  before: boolean,
): AsyncGenerator<(StreamLine | WatchOver)[]> {
  for await (const batch of batches) {
    yield batch.map((event) =>
      event.type === "over"
        ? event
        : { type: "line", text: renderEvent(event), json: eventJson(event, before) },
    );
  }
}

/** One line for a change; null for an event without a change. */
function renderEvent(event: WatchEvent): string | null {
  if (event.type === "progress") return null;
  const { type, key, row, revision, before } = event;
  const value = row === null ? "" : ` = ${renderListedValue(row.value)}`;
  const was = before === null ? "" : ` (was ${renderListedValue(before.value)})`;
  return `${revision} ${type} ${renderKey(key)}${value}${was}`;
}
