/** `GET /v1/watch`: streams changes. */

import { Buffer } from "node:buffer";
import { responseOf, type RequestHead } from "../../api/http/answer.ts";
import type { Store } from "../../store/store.ts";
import { type Failure, type Result, badRequest, invalidValue } from "../../store/failure.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import { methodNotAllowed, problemResponse } from "../../api/http/problem.ts";
import { isByLine, streamed, unstreamed } from "../../api/event-stream.ts";
import {
  parseFlag,
  parseQuery,
  type Parameters,
  selectionOf,
  parseRevision,
  selectionParameterNames,
} from "../../api/query.ts";
import { revisionOfText } from "../../state/commands/integer.ts";
import { eventLines, serverSentEvents } from "../../store/format/event-json.ts";
import type { WatchBatches, WatchEvent, WatchOptions, WatchOver } from "../../store/watching.ts";

/** `token` was read by the gate (`server/api/access/gate.ts`). */
const watchParameters = ["key", ...selectionParameterNames, "since", "prev", "token"];

export async function answerWatch(
  head: RequestHead,
  query: string,
  store: Store,
): Promise<Response> {
  // The headers of a stream say nothing about the data, so HEAD is not supported.
  if (head.method !== "GET") return responseOf(methodNotAllowed(head.method, "GET"));
  const parsed = parseQuery(query, watchParameters);
  if (!parsed.ok) return problemResponse(parsed);
  const asked = optionsOf(parsed.parameters, head);
  if (!asked.ok) return problemResponse(asked);
  const given = new AbortController();
  const answer = await store.watch({ ...asked.options, signal: given.signal });
  if (!answer.ok) return unstreamed(head, withField(answer, head));
  const withBefore = asked.options.before === true;
  const encode = isByLine(head) ? eventLines : serverSentEvents;
  const batches = changeTexts(answer.batches, (events) => encode(events, withBefore));
  return streamed(head, batches, given);
}

/** `Last-Event-ID` takes precedence over `since`. Then a failure must name the header. */
const withField = (failure: Failure, { headers }: RequestHead): Failure =>
  failure.field === "since" && isResumed(headers.get(lastEventId))
    ? { ...failure, field: lastEventId }
    : failure;

const lastEventId = "last-event-id";
const isResumed = (id: string | null): id is string => id !== null && id !== "";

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

function optionsOf(
  parameters: Parameters,
  { headers }: RequestHead,
): Result<{ readonly options: WatchOptions }> {
  const selection = selectionOf(parameters);
  if (!selection.ok) return selection;
  const key = parameters.get("key");
  if (key !== undefined) {
    const other = selectionParameterNames.find((name) => parameters.has(name));
    if (other !== undefined) {
      return badRequest(`there are \`key\` and \`${other}\`; give one of them`, other);
    }
    const bytes = Buffer.byteLength(key);
    if (bytes < 1 || bytes > keyBytesMax || key.includes("\0")) {
      return badRequest(
        `\`key\` is not a valid key; use 1 to ${keyBytesMax} bytes without NUL`,
        "key",
      );
    }
  }
  const prev = parseFlag(parameters, "prev");
  if (!prev.ok) return prev;
  const since = sinceOf(parameters, headers.get(lastEventId));
  if (!since.ok) return since;
  const options = {
    ...selection.selection,
    ...(key === undefined ? {} : { key }),
    ...(since.revision === undefined ? {} : { since: since.revision }),
    before: prev.flag,
  };
  return { ok: true, options };
}

/** When an `EventSource` connects again, `since` is that of its first request, and `Last-Event-ID` is newer. */
function sinceOf(
  parameters: Parameters,
  id: string | null,
): Result<{ readonly revision: number | undefined }> {
  if (!isResumed(id)) return parseRevision(parameters, "since");
  const revision = revisionOfText(id);
  if (revision !== null) return { ok: true, revision };
  return invalidValue(lastEventId, id, "the `id` of an event, which is a revision");
}
