/** `GET /v1/elections/NAME?watch`: streams the leaders of an election. */

import { isByLine, streamed, unstreamed } from "../../api/event-stream.ts";
import type { RequestHead } from "../../api/http/answer.ts";
import { leaderEventFields, leaderEventJson } from "../../store/format/event-json.ts";
import type { LeaderEvent, LeaderEvents, SessionPort } from "../../store/sessions.ts";
import type { WatchOver } from "../../store/watching.ts";

export async function watchLeaders(
  { head, name }: { readonly head: RequestHead; readonly name: string },
  sessions: SessionPort,
): Promise<Response> {
  const given = new AbortController();
  const watch = await sessions.watchLeaders(name, { signal: given.signal });
  if (!watch.ok) return unstreamed(head, watch);
  const encode = isByLine(head) ? leaderLine : serverSentEvent;
  return streamed(head, leaderTexts(watch.events, encode), given);
}

async function* leaderTexts(
  events: LeaderEvents,
  encode: (event: LeaderEvent) => string,
): AsyncGenerator<string | WatchOver> {
  for await (const event of events) yield event.type === "over" ? event : encode(event);
}

const leaderLine = (event: LeaderEvent): string => `${JSON.stringify(leaderEventJson(event))}\n`;

const serverSentEvent = (event: LeaderEvent): string =>
  `id: ${event.revision}\nevent: ${event.type}\ndata: ${JSON.stringify(leaderEventFields(event))}\n\n`;
