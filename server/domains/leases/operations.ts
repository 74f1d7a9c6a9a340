/**
 * `/v1/leases` and `lease`: a lease is a TTL that many keys share. Its owner keeps it alive while it works. If the owner
 * stops, the lease expires, and all its keys are deleted together. `queue-operations.ts` has the locks and the elections.
 */

import * as v from "valibot";
import { deletedSchema, readKind, writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation, type Declaration } from "../../api/operations/command.ts";
import { durationField, isNot, onceField, onceFlag } from "../../api/operations/common-fields.ts";
import { pageFields, revisedFields } from "../../api/operations/listing-fields.ts";
import { cursorIf } from "../../api/query.ts";
import { mergedItems } from "../../api/shards/merged-page.ts";
import { revisionOfText } from "../../state/commands/integer.ts";
import type { Failure } from "../../store/failure.ts";
import {
  documented,
  frozenList,
  namedObject,
  natural,
  optionalField,
  refusedIf,
  withTraits,
} from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { renderTime } from "../../store/format/time-text.ts";
import { leaseLeft, leaseStateJson } from "../../store/sessions.ts";
import { noSuchLease } from "./entering.ts";
import { queueDeclarations } from "./queue-operations.ts";
import { sessionFamily, sessionWord } from "./session-commands.ts";

const noSuchPath: Failure = {
  ok: false,
  code: "not_found",
  detail: "no such path; use /v1/leases/ID or /v1/leases/ID/keepalive, where ID is a number",
};

const leaseNeedsShard: Failure = {
  ok: false,
  code: "cross_shard",
  detail:
    "this keyspace has shards, and a lease belongs to one of them; name a key that it is for, with ?key=KEY or --key KEY",
  field: "key",
};

const leaseId = withTraits(
  v.pipe(
    documented(v.number(), "The id of a lease."),
    refusedIf(
      (id) => id === 0,
      () => noSuchPath,
    ),
  ),
  {
    ...sessionWord("ID"),
    jsonSchema: { type: "integer", minimum: 1 },
    segment: "[1-9][0-9]*",
    isCheckedFirst: true,
    fromText: (text) => revisionOfText(text) ?? 0,
    wrongWord: ({ name }) => ["the lease id is not a number from 1", `for example: ${name} 7`],
  },
);

const ttl = withTraits(durationField, {
  ...sessionWord("TTL"),
  wrongWord: isNot("a time"),
});

const ofLease = {
  path: { id: leaseId },
  errors: noSuchLease,
  metricLabel: "/v1/leases/{id}",
  shardBy: ({ id }: { readonly id: number }) => ({ revision: id }),
};
const lease = namedObject("Lease", { id: natural, ttlMs: natural });

const listLeases = operation({
  id: "leases",
  summary: "Lists the leases",
  route: "GET /v1/leases",
  query: pageFields,
  shardBy: () => "all",
  answer: readKind(
    "In the order of their ids as text.",
    namedObject("Leases", {
      leases: frozenList(leaseStateJson),
      cursor: v.optional(v.string()),
      ...revisedFields,
    }),
  ),
  overShards: mergedItems("leases", ({ id }: { id: number }) => String(id)),
  async run({ lists }, { cursor: after = null, limit }) {
    // The audit log prints this argument, and released versions print all four fields.
    const part = { ok: true, prefix: "", after, limit };
    const listed = await lists.leases(part);
    return listed.ok ? { ...listed, ...cursorIf(listed.more) } : listed;
  },
});

export const grantLease = operation({
  id: "grantLease",
  summary: "Grants a lease, a TTL that many keys share; put keys with `?lease=`",
  route: "POST /v1/leases",
  query: {
    key: optionalField(
      withTraits(v.string(), { label: "KEY" }),
      "In a keyspace with shards: grants the lease on the shard of this key.",
    ),
  },
  shardBy: ({ key }) => (key === undefined ? leaseNeedsShard : { key }),
  body: { component: "NewLease", fields: { ttl } },
  answer: writtenKind("Granted.", lease, 201),
  async run({ store }, { ttl: ttlMs }, { once }) {
    const done = await store.sessions.grantLease(ttlMs, once);
    return done.ok ? { ...done, id: done.revision, ttlMs } : done;
  },
  command: {
    name: "lease grant",
    help: "Create a lease; put KEY VALUE --lease ID attaches a key",
    words: ["ttl"],
    fields: onceField,
    flags: { key: "with shards: the lease is for keys on the shard of this key", ...onceFlag },
    reply: (answer) => reply(`lease ${answer.id}, for ${renderTime(answer.ttlMs)}`, answer),
  },
});

export const keepLease = operation({
  id: "keepLease",
  summary: "Renews a lease for its whole TTL",
  route: "POST /v1/leases/{id}/keepalive",
  ...ofLease,
  answer: writtenKind("The lease is renewed.", lease),
  run: async ({ store }, { id }, { once }) => ({
    ...(await store.sessions.keepLeaseAlive(id, once)),
    id,
  }),
  command: {
    name: "lease keepalive",
    help: "Renew a lease for its whole time",
    reply: (kept) => reply(`lease ${kept.id}, for ${renderTime(kept.ttlMs)} again`, kept),
  },
});

export const showLease = operation({
  id: "lease",
  summary: "Shows a lease and its remaining time",
  route: "GET /v1/leases/{id}",
  ...ofLease,
  answer: readKind("The lease.", namedObject("LeaseLeft", leaseLeft)),
  run: async ({ store }, { id }) => ({ ...(await store.sessions.lease(id)), id }),
  command: {
    name: "lease show",
    help: "Show the time that remains",
    reply(shown) {
      const { id, ttlMs, remainingMs } = shown;
      const text = `lease ${id} of ${renderTime(ttlMs)}, expires in ${renderTime(remainingMs)}`;
      return reply(text, shown);
    },
  },
});

export const revokeLease = operation({
  id: "revokeLease",
  summary: "Revokes a lease and deletes its keys",
  route: "DELETE /v1/leases/{id}",
  ...ofLease,
  answer: writtenKind("The lease is revoked.", deletedSchema),
  run: ({ store }, { id }, { once }) => store.sessions.revokeLease(id, once),
  command: {
    name: "lease revoke",
    help: "End a lease and delete its keys",
    reply(revoked) {
      const keys = counted(revoked.deleted, "key", "keys");
      return reply(`revoked, ${keys} deleted, revision ${revoked.revision}`, revoked);
    },
  },
});

export const leaseDeclarations: readonly Declaration[] = [
  sessionFamily({
    family: "lease",
    help: "Manage leases: keys that expire together",
    example: "lease grant 30s",
    inShell: { help: "Manage leases" },
  }),
  listLeases,
  grantLease,
  keepLease,
  showLease,
  revokeLease,
  { below: "/v1/leases/", metricLabel: ofLease.metricLabel, failure: noSuchPath },
  ...queueDeclarations,
];
