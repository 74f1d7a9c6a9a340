/** Joining the queue of a lock or an election: the request, and the command that may wait longer than one request. */

import * as v from "valibot";
import { writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand } from "../../api/operations/command.ts";
import {
  booleanField,
  durationField,
  heldAtMost,
  longWaitField,
  nameSegment,
  onceField,
  onceFlag,
  ttlWithLease,
  valueField,
} from "../../api/operations/common-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { byName } from "../../api/operations/shard-concern.ts";
import { waitMsMax } from "../../state/commands/command.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { partlyApplied, type Failure } from "../../store/failure.ts";
import {
  countField,
  documented,
  namedObject,
  natural,
  parsedBy,
  traitsOf,
  valueOfField,
  withTraits,
  type ValuesOf,
} from "../../store/field.ts";
import { durationForm, durationOfJson } from "../../store/format/duration.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { queueNameProblem } from "../../store/format/transaction-json.ts";
import type { QueueKind } from "../../store/sessions.ts";
import { sessionWord } from "./session-commands.ts";

export const noSuchLease = { 404: "There is no such lease, or it has expired or was revoked." };

/** The fields of the path of a lock or an election. */
export const queuePath = (kind: QueueKind) => ({
  name: withTraits(
    documented(
      nameSegment(kind === "lock" ? "a lock" : "an election"),
      "The rest of the path, including slashes, percent-decoded once.",
    ),
    {
      ...sessionWord("NAME"),
      segment: "rest",
      wrongWord: (_, text) => [
        `the name ${queueNameProblem(text)}`,
        "for example: lock acquire deploy",
      ],
    },
  ),
});

export const leaderValue = withTraits(valueField, sessionWord("VALUE"));

/** The number 0, or a duration. */
const waitField = withTraits(
  parsedBy(v.unknown(), (wait) => (wait === 0 ? 0 : durationOfJson(wait)), durationForm),
  traitsOf(durationField),
);

const entering = {
  lease: v.optional(
    withTraits(countField(1), { label: "ID", wordForm: "the id of a lease, such as 7" }),
  ),
  ttl: v.optional(durationField),
  wait: v.optional(heldAtMost(waitField)),
  keepPlace: v.nullish(booleanField),
};

const heldKind = writtenKind(
  "You are the holder until you leave or the lease ends.",
  namedObject("Held", {
    name: v.string(),
    token: documented(
      natural,
      "Identifies this holder. Greater than the tokens of all earlier holders.",
    ),
    lease: natural,
  }),
);

const stillWaiting = {
  description:
    "With `keepPlace`: other clients are still in front. The place is kept until its lease ends. To " +
    "continue to wait, send the request again with this `lease`.",
  headers: heldKind.headers,
  types: { "application/json": heldKind.schema },
};

/** Only an election has a value. */
type EnteringBody = typeof entering & { readonly value?: typeof leaderValue };

const enterQueue = (
  kind: QueueKind,
  own: { id: string; summary: string; body: { component: string; fields: EnteringBody } },
) =>
  operation({
    ...own,
    description:
      "Clients are served in the order of their requests. Without `lease`, the node grants a lease for `ttl` and " +
      "keeps it alive while the request waits. If the client disconnects while it waits, it loses its place.",
    route: `POST /v1/${kind}s/{name}`,
    path: queuePath(kind),
    shardBy: byName,
    answer: heldKind,
    ownAnswers: { 202: stillWaiting },
    errors: { ...noSuchLease, 409: "After the time in `wait`, other clients are still in front." },
    async run({ store }, { name, lease = null, ttl, wait = 0, keepPlace, value }, call) {
      if (ttl === undefined && lease === null) return missingTtl;
      const asked = {
        value: (value as Uint8Array | undefined) ?? new Uint8Array(),
        lease,
        ttlMs: ttl ?? 1,
        waitMs: wait,
        keepsPlace: keepPlace ?? false,
      };
      const options = { ...call.once, signal: call.requester.disconnectSignal() };
      const entered = await store.sessions.enter({ kind, name }, asked, options);
      if (!entered.ok) return entered;
      const answer = heldKind.make({ ...entered, name, revision: entered.token });
      return entered.isWaiting === true ? { ...answer, status: 202 } : answer;
    },
  });

const missingTtl = valueOfField(durationField, "ttl", undefined) as Failure;

export const enterOperations = {
  lock: enterQueue("lock", {
    id: "acquireLock",
    summary: "Acquires a lock, or waits for it",
    body: { component: "Acquire", fields: entering },
  }),
  election: enterQueue("election", {
    id: "campaign",
    summary: "Campaigns, and answers when the client is the leader",
    body: { component: "Campaign", fields: { ...entering, value: leaderValue } },
  }),
};

// ------------------------------------------------------------------ the commands

/** Without `--ttl`. A person has enough time to renew the lease by hand. */
export const holdMsDefault = 30_000;

const commandFields = {
  value: leaderValue,
  ttl: entering.ttl,
  wait: v.optional(longWaitField, "0"),
  lease: entering.lease,
  ...onceField,
};

/** The words and flags of `lock acquire` and `election campaign`. */
export type EnterValues = Partial<ValuesOf<typeof commandFields>> & { readonly name: string };

/** Replaces the name of the HTTP field in the message by the flag of the command. */
export const withFlag = (failure: Failure): Failure => ({
  ...failure,
  detail: failure.detail.replace("`wait`", "--wait"),
});

/** A node waits at most ten minutes. After that, the next request keeps the place in the queue. */
export async function sendEntering(
  store: Pick<CommandStore, "send">,
  values: EnterValues & { readonly kind: QueueKind },
  signal?: AbortSignal,
) {
  const { kind, ttl = holdMsDefault } = values;
  let { lease, wait: leftMs = 0, idempotencyKey: key } = values;
  for (let hasPlace = false; ; leftMs -= waitMsMax, hasPlace = true) {
    const waitMs = Math.min(leftMs, waitMsMax);
    const part = {
      ...values,
      lease,
      ttl: lease === undefined ? ttl : undefined,
      wait: waitMs === 0 ? undefined : waitMs,
      keepPlace: leftMs > waitMs ? true : undefined,
    };
    // With a key, a wait goes on with another node if its node fails.
    const idempotencyKey = key ?? (waitMs === 0 ? false : undefined);
    // If the connection closes before the answer, the node removes the request from the queue.
    const how = { signal, idempotencyKey, waitMs, isExclusive: true } as const;
    const entered = await sendOperation(store, enterOperations[kind], part, how);
    // These two codes say that the place is gone.
    if (hasPlace && !entered.ok && entered.code !== "conflict" && entered.code !== "not_found")
      return partlyApplied(entered, `the place in the queue may stay until lease ${lease} ends`);
    if (!entered.ok || entered.status !== 202) return entered;
    // An idempotency key identifies one request. The lease identifies the place.
    key = undefined;
    ({ lease } = entered.answer);
  }
}

const commandTexts = {
  lock: {
    name: "lock acquire",
    help: "Acquire a lock; it is held until released or expired",
    words: ["name"],
    held: "lock",
    done: "held",
  },
  election: {
    name: "election campaign",
    help: "Become the leader and publish a value",
    words: ["name", "value"],
    held: "leadership",
    done: "elected",
  },
} as const;

export function enterCommand(kind: QueueKind) {
  const { held, done, ...texts } = commandTexts[kind];
  return ownCommand({
    ...texts,
    fields: { ...queuePath(kind), ...commandFields },
    flags: {
      ttl: `The ${held} expires if it is not renewed for this time (default: ${holdMsDefault / 1_000}s)`,
      wait: `Maximum time to wait for the ${held} (default: 0)`,
      lease: "Use this lease instead of a new one",
      ...onceFlag,
    },
    check: ({ ttl, lease }) => ttlWithLease(ttl, lease),
    isWrite: true,
    ifInterrupted: "the request may stay in the queue until its lease expires",
    withProgram: [
      "the prompt cannot run a command while a lock is held",
      `in a shell: kv ${texts.name} ${texts.words.join(" ").toUpperCase()} -- COMMAND`,
    ],
    async run(store, values, signal) {
      const entered = await sendEntering(store, { ...values, kind }, signal);
      if (!entered.ok) return withFlag(entered);
      const { token, lease } = entered.answer;
      return reply(`${done}, token ${token}, lease ${lease}`, entered.answer);
    },
  });
}
