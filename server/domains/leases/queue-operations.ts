/**
 * `/v1/locks` and `lock`, `/v1/elections` and `election`. Both are queues of clients: the first client in the queue holds the
 * lock, or is the leader. `entering.ts` has the request that joins a queue.
 *
 * A client's place has a token and a lease. The token is the revision at which the client joined, so each holder
 * has a greater one than all before it. Other systems can use it to reject writes of an earlier holder
 * (fencing). If the client stops to keep its lease alive, it loses its place.
 */

import * as v from "valibot";
import { readKind, writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { booleanField, valueProperties } from "../../api/operations/common-fields.ts";
import {
  listedPartOf,
  namePageFields,
  revisedFields,
} from "../../api/operations/listing-fields.ts";
import { revisionField } from "../../api/operations/read-fields.ts";
import { byName } from "../../api/operations/shard-concern.ts";
import { cursorIf } from "../../api/query.ts";
import { mergedItems } from "../../api/shards/merged-page.ts";
import { defaultLimits } from "../../limits.ts";
import { revisionOfText } from "../../state/commands/integer.ts";
import { badRequest } from "../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  refusedIf,
  withTraits,
  type FieldSet,
} from "../../store/field.ts";
import { leaderJson } from "../../store/format/event-json.ts";
import { valueJson, valueOfJson } from "../../store/format/json-row.ts";
import { nothing, reply } from "../../store/format/reply-forms.ts";
import type { QueueKind } from "../../store/sessions.ts";
import { enterCommand, enterOperations, leaderValue, queuePath } from "./entering.ts";
import { leaderLines, leaderText, watchLeaders } from "./leader-stream.ts";
import { sessionFamily, sessionWord } from "./session-commands.ts";

const holderToken = withTraits(
  v.pipe(
    documented(v.unknown(), "The `token` that the POST has returned."),
    refusedIf(
      (token) => token === undefined || token === 0,
      (field) =>
        badRequest("`token` is missing or 0; use the `token` that POST has returned", field),
    ),
    revisionField,
  ),
  {
    ...sessionWord("TOKEN"),
    jsonSchema: { type: "integer", minimum: 1, maximum: Number.MAX_SAFE_INTEGER },
    fromText: (text) => revisionOfText(text) ?? text,
    wrongWord: ({ name }) => [
      "the token is not a number from 1",
      `${name.split(" ")[0]} show prints the token of the holder`,
    ],
  },
);

const ofHolder = {
  query: { token: holderToken },
  errors: { 409: "The token is not that of the holder." },
};
const place = { token: natural, lease: v.optional(natural) };
const waiting = documented(natural, "Number of clients that wait behind the first one.");

function listQueues(kind: QueueKind, summary: string) {
  const id = `${kind}s`;
  const name = kind === "lock" ? "Locks" : "Elections";
  const valueOf: FieldSet = kind === "lock" ? {} : valueProperties;
  const queues = v.array(v.object({ name: v.string(), ...valueOf, ...place, waiting }));
  const page: FieldSet = { [id]: queues, cursor: v.optional(v.string()), ...revisedFields };
  return operation({
    id,
    summary,
    route: `GET /v1/${id}`,
    query: namePageFields,
    shardBy: ({ prefix = "" }) => ({ selection: { prefix } }),
    answer: readKind("In the order of their names.", namedObject(name, page)),
    overShards: mergedItems(id, (queue: { name: string }) => queue.name),
    async run({ lists }, values) {
      const part = listedPartOf(values);
      const listed = part.ok ? await lists.queues(kind, part) : part;
      if (!listed.ok) return listed;
      const shown = listed.queues.map(({ value, ...state }) =>
        kind === "lock" ? state : { ...state, ...valueJson(value) },
      );
      return { ok: true, [id]: shown, ...cursorIf(listed.more), revision: listed.revision };
    },
  });
}

export const listElections = listQueues("election", "Lists the elections that have a leader");

const released = namedObject("Released", { released: v.literal(true), revision: natural });

const leaveQueue = (
  kind: QueueKind,
  { id, summary, done, ...texts }: Record<"id" | "summary" | "name" | "help" | "done", string>,
) =>
  operation({
    id,
    summary,
    route: `DELETE /v1/${kind}s/{name}`,
    path: queuePath(kind),
    shardBy: byName,
    ...ofHolder,
    answer: writtenKind("Released. The next client in the queue is the holder.", released),
    run: async ({ store }, { name, token }, { once }) => ({
      ...(await store.sessions.leave({ kind, name }, token, once)),
      released: true as const,
    }),
    command: {
      ...texts,
      words: ["name", "token"],
      reply: (left) => reply(`${done}, revision ${left.revision}`, left),
    },
  });

// ------------------------------------------------------------------ locks

export const showLock = operation({
  id: "lock",
  summary: "Shows the holder of a lock, and how many clients wait",
  route: "GET /v1/locks/{name}",
  path: queuePath("lock"),
  shardBy: byName,
  answer: readKind(
    "The state of the lock.",
    namedObject("Lock", { name: v.string(), holder: v.nullable(v.object(place)), waiting }),
  ),
  run: async ({ store }, { name }) => ({ ...(await store.sessions.lockHolder(name)), name }),
  command: {
    name: "lock show",
    help: "Show the holder and the number of waiting clients",
    reply(lock) {
      if (lock.holder === null) return nothing("free", lock);
      const { token, lease } = lock.holder;
      return reply(`held, token ${token}, lease ${lease}, ${lock.waiting} waiting`, lock);
    },
  },
});

export const releaseLock = leaveQueue("lock", {
  id: "releaseLock",
  summary: "Releases a lock",
  name: "lock release",
  help: "Release a lock",
  done: "released",
});

// ------------------------------------------------------------------ elections

const ofElection = queuePath("election");
const leader = v.nullable(v.object({ ...valueProperties, token: natural }));
const leaderKind = readKind(
  "The leader, or with `watch` the stream of leaders.",
  v.object({ leader }),
);

/** The answer, or a line of the stream. */
const leaderOrEvent = namedObject("Leader", {
  leader: v.optional(leader),
  type: optionalField(v.picklist(["leader", "progress"]), "Only in a stream of lines."),
  revision: v.optional(natural),
});

export const showLeader = operation({
  id: "leader",
  summary: "Shows the leader",
  description:
    "With `watch`, streams the current leader and each new one, as server-sent events or, with " +
    "`Accept: application/x-ndjson`, as JSON, one in a line.",
  route: "GET /v1/elections/{name}",
  path: ofElection,
  shardBy: byName,
  query: { watch: optionalField(booleanField, "Streams each new leader.") },
  answer: leaderKind,
  ownAnswers: {
    200: {
      ...leaderKind,
      types: {
        "application/json": leaderOrEvent,
        "text/event-stream": v.string(),
        "application/x-ndjson": leaderOrEvent,
      },
    },
  },
  mayStream: true,
  // In JSON, a value takes up to six times its size.
  bodyBytesMax: defaultLimits.transactionBytesMax,
  async run({ store: { sessions } }, { name, watch }, { head }) {
    if (watch === true && head.method === "GET") return watchLeaders({ head, name }, sessions);
    const found = await sessions.leader(name);
    return found.ok ? { ...found, leader: leaderJson(found.leader) } : found;
  },
  command: {
    name: "election show",
    help: "Show the leader",
    reply(json) {
      if (json.leader === null) return nothing(leaderText(null), json);
      const [value, { token }] = [valueOfJson(json.leader), json.leader];
      return reply(leaderText({ value, token }), json, { bytes: value });
    },
  },
});

const watchElection = ownCommand({
  name: "election watch",
  help: "Show the leader and every later one, until Ctrl-C",
  fields: ofElection,
  words: ["name"],
  isWrite: false,
  async follow({ sessions }, { name }, signal) {
    const watch = await sessions.watchLeaders(name, { signal });
    return watch.ok ? { ok: true, batches: leaderLines(watch.events) } : watch;
  },
});

export const proclaimValue = operation({
  id: "proclaim",
  summary: "Changes the value that the leader has proclaimed",
  route: "PUT /v1/elections/{name}",
  path: ofElection,
  shardBy: byName,
  ...ofHolder,
  body: { component: "NewValue", fields: { value: leaderValue } },
  answer: writtenKind(
    "The value is changed.",
    namedObject("Proclaimed", { name: v.string(), token: natural, revision: natural }),
  ),
  run: async ({ store }, { name, token, value }, { once }) => ({
    ...(await store.sessions.proclaim(name, { token, value }, once)),
    name,
    token,
  }),
  command: {
    name: "election proclaim",
    help: "Publish another value as the leader",
    words: ["name", "token", "value"],
    reply: (done) => reply(`proclaimed, revision ${done.revision}`, done),
  },
});

export const resignElection = leaveQueue("election", {
  id: "resign",
  summary: "Resigns as the leader",
  name: "election resign",
  help: "Stop being the leader",
  done: "resigned",
});

const acquiring = "lock acquire deploy --wait";
const campaigning = "election campaign primary 10.0.0.7:9000";

export const queueDeclarations: readonly Declaration[] = [
  sessionFamily({
    family: "lock",
    help: "Acquire, show or release a lock",
    example: `${acquiring} 10s`,
    inShell: {
      help: "Manage locks",
      details: "kv lock acquire NAME -- COMMAND runs a command while it holds the lock.",
      example: `kv ${acquiring} 1m -- ./deploy.sh`,
    },
  }),
  listQueues("lock", "Lists the locks that are held"),
  enterCommand("lock"),
  showLock,
  enterOperations.lock,
  releaseLock,
  sessionFamily({
    family: "election",
    help: "Elect a leader among your programs",
    example: campaigning,
    inShell: {
      help: "Elect a leader",
      details: "kv election campaign NAME VALUE -- COMMAND runs a command while it is the leader.",
      example: `kv ${campaigning} --wait 5m`,
    },
  }),
  listElections,
  enterCommand("election"),
  showLeader,
  watchElection,
  enterOperations.election,
  proclaimValue,
  resignElection,
];
