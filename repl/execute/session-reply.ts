/** Sends questions about leases, locks and elections, and prepares the answers for every format. */

import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure } from "../../server/store/failure.ts";
import { leaderJson } from "../../server/store/format/event-json.ts";
import { unreachable } from "../../server/raft/assert.ts";
import type { ElectionLeader, LeaderEvent, QueueKind } from "../../server/store/sessions.ts";
import { counted } from "../../server/store/format/counted.ts";
import { renderTime } from "../../server/store/format/time-text.ts";
import { renderListedValue } from "../../server/store/format/terminal-text.ts";
import { nothing, reply, type ReplyForms } from "../../server/store/format/reply-forms.ts";
import type { SessionQuestion } from "../parse/session-words.ts";

/** Returns the answer of the store. Aborting `signal` ends the wait. */
export async function askSession(
  { sessions }: CommandStore,
  question: SessionQuestion,
  until: { readonly signal?: AbortSignal },
): Promise<ReplyForms | Failure> {
  switch (question.action) {
    case "grant": {
      const { ttlMs, options } = question;
      const answer = await sessions.grantLease(ttlMs, { ...options, ...until });
      if (!answer.ok) return answer;
      const id = answer.revision;
      return reply(() => `lease ${id}, for ${renderTime(ttlMs)}`, { id, ttlMs });
    }
    case "keepalive": {
      const { lease: id } = question;
      const answer = await sessions.keepLeaseAlive(id, until);
      if (!answer.ok) return answer;
      const { ttlMs } = answer;
      return reply(() => `lease ${id}, for ${renderTime(ttlMs)} again`, { id, ttlMs });
    }
    case "revoke": {
      const answer = await sessions.revokeLease(question.lease, until);
      if (!answer.ok) return answer;
      const { deleted, revision } = answer;
      const text = `revoked, ${counted(deleted, "key", "keys")} deleted, revision ${revision}`;
      return reply(() => text, { deleted, revision });
    }
    case "show":
      return question.name === "lease"
        ? showLease(sessions, question.lease, until)
        : showQueue(sessions, question, until);
    case "enter": {
      const { name: kind, queue: name, asked, options } = question;
      const answer = await sessions.enter({ kind, name }, asked, { ...options, ...until });
      if (!answer.ok) return withFlag(answer);
      const { token, lease } = answer;
      const text = `${kind === "lock" ? "held" : "elected"}, token ${token}, lease ${lease}`;
      return reply(() => text, { name, token, lease });
    }
    case "leave": {
      const { name: kind, queue: name, token } = question;
      const answer = await sessions.leave({ kind, name }, token, until);
      if (!answer.ok) return answer;
      const { revision } = answer;
      const done = kind === "lock" ? "released" : "resigned";
      return reply(() => `${done}, revision ${revision}`, { released: true, revision });
    }
    case "proclaim": {
      const { queue: name, token, value } = question;
      const answer = await sessions.proclaim(name, { token, value }, until);
      if (!answer.ok) return answer;
      const { revision } = answer;
      return reply(() => `proclaimed, revision ${revision}`, { name, token, revision });
    }
    default:
      return unreachable(question);
  }
}

type Sessions = CommandStore["sessions"];
type Until = { readonly signal?: AbortSignal };

async function showLease(
  sessions: Sessions,
  id: number,
  until: Until,
): Promise<ReplyForms | Failure> {
  const answer = await sessions.lease(id, until);
  if (!answer.ok) return answer;
  const { ttlMs, remainingMs } = answer;
  const text = `lease ${id} of ${renderTime(ttlMs)}, expires in ${renderTime(remainingMs)}`;
  return reply(() => text, { id, ttlMs, remainingMs });
}

/** A free lock or an election without a leader counts as "no", like a missing key. */
async function showQueue(
  sessions: Sessions,
  { name: kind, queue: name }: { readonly name: QueueKind | "lease"; readonly queue: string },
  until: Until,
): Promise<ReplyForms | Failure> {
  if (kind === "election") {
    const answer = await sessions.leader(name, until);
    if (!answer.ok) return answer;
    const { leader } = answer;
    const json = { leader: leaderJson(leader) };
    if (leader === null) return nothing(leaderText(leader), json);
    return reply(() => leaderText(leader), json, { bytes: leader.value });
  }
  const answer = await sessions.lockHolder(name, until);
  if (!answer.ok) return answer;
  const { holder, waiting } = answer;
  const json = { name, holder, waiting };
  if (holder === null) return nothing("free", json);
  const { token, lease } = holder;
  return reply(() => `held, token ${token}, lease ${lease}, ${waiting} waiting`, json);
}

const leaderText = (leader: ElectionLeader | null): string =>
  leader === null ? "no leader" : `${renderListedValue(leader.value)} (token ${leader.token})`;

/** The revision at which the leader changed, and the new leader. */
export const leaderLine = ({ leader, revision }: LeaderChange): string =>
  `${revision} ${leaderText(leader)}`;

type LeaderChange = Extract<LeaderEvent, { readonly type: "leader" }>;

/** Replaces the name of the HTTP field in the message by the flag of the command. */
export const withFlag = (failure: Failure): Failure => ({
  ...failure,
  detail: failure.detail.replace("`wait`", "--wait"),
});
