/** `GET /v1/watch`: streams changes. */

import * as v from "valibot";
import { idSuffix, lastEventId, positionIn } from "../../api/event-id.ts";
import { isByLine, streamed, unstreamed } from "../../api/event-stream.ts";
import { operation } from "../../api/operations/command.ts";
import { booleanField, valueProperties } from "../../api/operations/common-fields.ts";
import { revisedFields } from "../../api/operations/listing-fields.ts";
import { revisionField } from "../../api/operations/read-fields.ts";
import { revisionOfText } from "../../state/commands/integer.ts";
import { type Result, badRequest, invalidValue } from "../../store/failure.ts";
import {
  documented,
  namedObject,
  optionalField,
  valueOfText,
  withTraits,
} from "../../store/field.ts";
import { eventLines, serverSentEvents } from "../../store/format/event-json.ts";
import type { WatchBatches, WatchEvent, WatchOver } from "../../store/watching.ts";
import { bySelection, definedIn, keyParameter, selectionFields, selectionIn } from "./fields.ts";
import { mergedWatch } from "./merged-watch.ts";
import { rowSchema } from "../../api/operations/row-listing.ts";

const change = namedObject("Change", {
  type: v.picklist(["put", "delete", "expire", "progress"]),
  key: v.optional(v.string()),
  ...valueProperties,
  ...revisedFields,
  contentType: v.optional(v.string()),
  prev: v.optional(rowSchema),
  last: optionalField(v.boolean(), "This is the last change of its revision."),
});

/** It is text, because generated clients for Go cannot send a parameter that has two types. */
const sinceSchema = {
  type: "string",
  pattern: "^[0-9]+(,[0-9]+)*(@[0-9a-f]{8})?$",
  examples: ["12"],
};

export const watchKeys = operation({
  id: "watch",
  summary: "Streams changes, each once and in order",
  description:
    "Streams server-sent events or, with `Accept: application/x-ndjson`, JSON, one change in a line. The id of " +
    "an event is its revision, so an EventSource resumes by itself. With `Accept: text/event-stream`, `@` and a mark " +
    "of the cluster follow the revision, and another cluster rejects that id with 421. If nothing changes, a `progress` event " +
    "follows every five seconds. If the node knows no leader, a request with `Accept: text/event-stream` gets " +
    "a stream that ends at once, because an EventSource does not connect again after a 503.",
  route: "GET /v1/watch",
  query: {
    key: v.optional(keyParameter("Only changes of this key.")),
    ...selectionFields,
    // It is checked only if there is no `Last-Event-ID`.
    since: optionalField(
      withTraits(v.string(), { jsonSchema: sinceSchema }),
      "Only changes after this revision. Without it, changes from now on. A watch over all shards takes one revision of each, with commas.",
    ),
    prev: optionalField(booleanField, "Adds the row before each change."),
    // The gate has read it (`server/api/access/gate.ts`).
    token: optionalField(
      v.string(),
      "For an `EventSource`, which cannot send headers: a token for watching.",
    ),
  },
  headers: {
    "Last-Event-ID": documented(v.string(), "Equivalent to `since`, and takes precedence."),
  },
  ownAnswers: {
    200: {
      description:
        "The stream ends when the client disconnects or falls behind, or when the node stops.",
      types: { "text/event-stream": v.string(), "application/x-ndjson": change },
    },
  },
  errors: {
    410: "The history after `since` is compacted. `oldestRevision` is the oldest possible `since`.",
  },
  mayStream: true,
  readsHistory: true,
  lacksHead: true,
  shardBy: ({ key, ...values }) => (key === undefined ? bySelection(values) : { key }),
  overShards(shards, { since }, call) {
    const id = call.head.headers.get(lastEventId) ?? "";
    const from = id === "" ? { since, field: "since" } : { since: id, field: lastEventId };
    return mergedWatch(shards, from, call);
  },
  async run({ store }, { key, prev: before = false, ...values }, { head, node }) {
    const selected = selectionIn(values);
    if (!selected.ok) return selected;
    const [other] = Object.keys(selected.selection);
    if (key !== undefined && other !== undefined) {
      return badRequest(`there are \`key\` and \`${other}\`; give one of them`, other);
    }
    const id = head.headers.get(lastEventId) ?? "";
    const since = sinceOf(values.since, id);
    if (!since.ok) return since;
    const given = new AbortController();
    const options = { ...selected.selection, ...definedIn({ key, since: since.value }), before };
    const answer = await store.watch({ ...options, signal: given.signal });
    if (!answer.ok) {
      const isOfHeader = answer.field === "since" && id !== "";
      return unstreamed(head, isOfHeader ? { ...answer, field: lastEventId } : answer);
    }
    const encode = isByLine(head)
      ? (events: readonly WatchEvent[]) => eventLines(events, before)
      : (events: readonly WatchEvent[]) =>
          serverSentEvents(events, before, idSuffix(head, node.clusterId?.()));
    return streamed(head, changeTexts(answer.batches, encode), given);
  },
});

async function* changeTexts(
  batches: WatchBatches,
  encode: (events: readonly WatchEvent[]) => string,
): AsyncGenerator<string | WatchOver> {
  for await (const batch of batches) {
    const [first] = batch;
    if (first?.type === "over") yield first;
    else yield encode(batch as readonly WatchEvent[]);
  }
}

/** When an `EventSource` connects again, `since` is that of its first request, and `Last-Event-ID` is newer. */
function sinceOf(
  since: string | undefined,
  id: string,
): Result<{ readonly value: number | undefined }> {
  if (id === "") return valueOfText(v.optional(revisionField), "since", since && positionIn(since));
  const value = revisionOfText(positionIn(id));
  if (value !== null) return { ok: true, value };
  return invalidValue(lastEventId, id, "the `id` of an event, which is a revision");
}
