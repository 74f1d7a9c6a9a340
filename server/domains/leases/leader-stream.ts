/** `GET /v1/elections/NAME?watch` and `election watch`: stream the leaders of an election. */

import { isByLine, streamed, unstreamed } from "../../api/event-stream.ts";
import type { HttpAnswer, RequestHead } from "../../api/http/answer.ts";
import type { StreamLine } from "../../api/operations/command.ts";
import { leaderEventFields, leaderEventJson } from "../../store/format/event-json.ts";
import { renderListedValue } from "../../store/format/terminal-text.ts";
import type {
  ElectionLeader,
  LeaderEvent,
  LeaderEvents,
  SessionPort,
} from "../../store/sessions.ts";
import type { WatchOver } from "../../store/watching.ts";

export async function watchLeaders(
  { head, name }: { readonly head: RequestHead; readonly name: string },
  sessions: SessionPort,
): Promise<HttpAnswer | Response> {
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

export const leaderText = (leader: ElectionLeader | null): string =>
  leader === null ? "no leader" : `${renderListedValue(leader.value)} (token ${leader.token})`;

/** The lines of `election watch`: the revision at which the leader changed, and the new leader. */
export async function* leaderLines(events: LeaderEvents): AsyncGenerator<[StreamLine | WatchOver]> {
  for await (const event of events) {
    const text = event.type === "leader" ? `${event.revision} ${leaderText(event.leader)}` : null;
    yield [event.type === "over" ? event : { type: "line", text, json: leaderEventJson(event) }];
  }
}
