/**
 * What goes on after its answer has begun, such as a watch, ends with the access that began it. For the programs with a
 * token, `server/app/owned-store.ts` does that for the store.
 */

import type { MemberChange, MembersAnswer } from "../../store/cluster.ts";
import type { DenoPort } from "../../domains/deno/store/deno-port.ts";
import type { Store } from "../../store/store.ts";
import type { ClientPort, OperationsPort } from "./client-port.ts";
import { notApplied, type Failure } from "../../store/failure.ts";
import { wrappedMethods, type AnyMethod } from "./forward.ts";
import {
  indexNeeds,
  keyspaceNeeds,
  listNeeds,
  seriesNeeds,
  sessionNeeds,
  storeNeeds,
  tokenNeeds,
  type NeedsOf,
} from "./needs.ts";
import { mayChange } from "./rights.ts";
import { streamUntil } from "./stream-until.ts";

/**
 * The port of requests without a token. `ended` aborts when the cluster is closed. Some requests take several calls, such
 * as a long listing, and those that follow get `failure`.
 */
export function portUntil(port: ClientPort, ended: AbortSignal, failure: Failure): ClientPort {
  const { store, operations, objects } = port;
  const { sessions } = store;
  const writes = writesUntil(store, ended, failure);
  // Reading `ended.aborted` for each call would cost more.
  let isOver = ended.aborted;
  ended.addEventListener("abort", () => (isOver = true));
  const until = <T extends { readonly signal?: AbortSignal }>(options: T): T => {
    const { signal } = options;
    return { ...options, signal: signal ? AbortSignal.any([signal, ended]) : ended };
  };
  const unlessOver = <Answer>(answer: Answer): Answer | Failure => (isOver ? failure : answer);
  const methodsOf = <Port extends object>(of: Port, needs: NeedsOf<Port>) =>
    wrappedMethods(of, needs, (forward, { effect }) => {
      const method: AnyMethod = (a, b, c) => (isOver ? Promise.resolve(failure) : forward(a, b, c));
      if (effect !== "read") return method;
      return (a, b, c) => method(a, b, c).then(unlessOver);
    });
  return {
    ...port,
    store: {
      ...methodsOf(store, storeNeeds),
      changeMembers: (change, revision) =>
        changeMembersOf(store, change, { revision, endFailure: () => (isOver ? failure : null) }),
      transact: async (transaction, options) => {
        const answer = isOver ? failure : await store.transact(transaction, options);
        return isOver && !mayChange(storeNeeds.transact.needs(transaction)) ? failure : answer;
      },
      watch: async (options) => (isOver ? failure : store.watch(until(options))),
      sessions: {
        ...methodsOf(sessions, sessionNeeds),
        enter: async (queue, asked, options = {}) => {
          const answer = isOver ? failure : await sessions.enter(queue, asked, until(options));
          return isOver ? failure : answer;
        },
        watchLeaders: async (name, options) =>
          isOver ? failure : sessions.watchLeaders(name, until(options)),
      },
      tokens: { ...methodsOf(store.tokens, tokenNeeds), ...writes.tokens },
      series: { ...methodsOf(store.series, seriesNeeds), ...writes.series },
      indexes: { ...methodsOf(store.indexes, indexNeeds), ...writes.indexes },
    },
    objects: { call: (asked) => objects.call({ ...asked, ended }) },
    keyspaces: methodsOf(port.keyspaces, keyspaceNeeds),
    lists: methodsOf(port.lists, listNeeds),
    deno: denoUntil(port.deno, ended, failure),
    operations: operationsUntil(operations, ended),
  };
}

/** The writes that have several steps. They take no further step after `ended` aborts. */
export function writesUntil(
  { tokens, series, indexes }: Store,
  ended: AbortSignal,
  failure: Failure,
) {
  const until = { signal: ended };
  const answerOf = async <T extends { readonly ok: true }>(write: Promise<T | Failure>) =>
    unlessEnded(await write, ended, failure);
  return {
    tokens: {
      create: (asked) => answerOf(tokens.create(asked, until)),
      revoke: (id) => answerOf(tokens.revoke(id, until)),
    } satisfies Partial<Store["tokens"]>,
    series: {
      add: (values, options) => answerOf(series.add(values, { ...options, ...until })),
      remove: (selection) => answerOf(series.remove(selection, until)),
      lengthen: (levels) => answerOf(series.lengthen(levels, until)),
    } satisfies Partial<Store["series"]>,
    indexes: {
      create: (definition, options) =>
        answerOf(indexes.create(definition, { ...options, ...until })),
      drop: (definition, options) => answerOf(indexes.drop(definition, { ...options, ...until })),
    } satisfies Partial<Store["indexes"]>,
  };
}

/** After `ended` aborts, every request gets `failure`, also if it waits for a leader. */
export const denoUntil = (deno: DenoPort, ended: AbortSignal, failure: Failure): DenoPort => ({
  write: async (database, write, options) =>
    unlessEnded(await deno.write(database, write, { ...options, signal: ended }), ended, failure),
  writeEach: async (database, writes, options) =>
    unlessEnded(
      await deno.writeEach(database, writes, { ...options, signal: ended }),
      ended,
      failure,
    ),
  read: async (database, ranges) => {
    const answer = await deno.read(database, ranges);
    return ended.aborted ? failure : answer;
  },
  exists: async (prefix) => {
    const answer = await deno.exists(prefix);
    return ended.aborted ? failure : answer;
  },
  watch: async (database, keys, signal) => {
    const answer = await deno.watch(database, keys, AbortSignal.any([signal, ended]));
    return ended.aborted ? failure : answer;
  },
});

/** Without a revision, the members are read first. `endFailure` returns null while the caller has its access. */
export async function changeMembersOf(
  store: Pick<Store, "members" | "changeMembers">,
  change: MemberChange,
  asked: { readonly revision: number | undefined; readonly endFailure: () => Failure | null },
): Promise<MembersAnswer> {
  const now = asked.revision === undefined ? await store.members() : null;
  if (now?.ok === false) return notApplied(now);
  return asked.endFailure() ?? store.changeMembers(change, now?.revision ?? asked.revision);
}

/** The answer to a write. If it was not executed because its access has ended, it says so. */
const unlessEnded = <T extends { readonly ok: true }>(
  answer: T | Failure,
  ended: AbortSignal,
  failure: Failure,
): T | Failure => (ended.aborted && !answer.ok && answer.outcome !== "unknown" ? failure : answer);

/** The stream to a standby, and the download of a backup, break off when `ended` aborts. */
export const operationsUntil = (
  operations: OperationsPort,
  ended: AbortSignal,
): OperationsPort => ({
  ...operations,
  follow: async (asked) => {
    const answer = await operations.follow(asked);
    return answer.ok ? { ...answer, body: streamUntil(answer.body, ended) } : answer;
  },
  backup: async (keyspaces, level) => {
    const answer = await operations.backup(keyspaces, level);
    return answer.ok ? { ...answer, body: streamUntil(answer.body, ended) } : answer;
  },
});
