/**
 * What goes on after its answer has begun, such as a watch, ends with the access that began it. For the programs with a
 * token, `server/app/owned-store.ts` does that for the store. `domain-ports.ts` does it for the ports of the domains.
 */

import type { MemberChange, MembersAnswer } from "../../store/cluster.ts";
import type { Store } from "../../store/store.ts";
import type { ClientPort, OperationsPort } from "./client-port.ts";
import { notApplied, type Failure } from "../../store/failure.ts";
import { wrappedMethods, type AnyMethod } from "./forward.ts";
import {
  keyspaceNeeds,
  listNeeds,
  sessionNeeds,
  storeNeeds,
  tokenNeeds,
  type NeedsOf,
} from "./needs.ts";
import { mayChange } from "./rights.ts";
import { streamUntil } from "./stream-until.ts";
import { portsFor, unlessEnded } from "./domain-ports.ts";
import type { TokenPort } from "../../store/tokens.ts";

/**
 * The port of requests without a token. `ended` aborts when the cluster is closed. Some requests take several calls, such
 * as a long listing, and those that follow get `failure`.
 */
export function portUntil(port: ClientPort, ended: AbortSignal, failure: Failure): ClientPort {
  const { store, operations } = port;
  const { sessions } = store;
  const tokenWrites = tokenWritesUntil(store.tokens, ended, failure);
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
    ...portsFor(port, { ended, failure, token: null }),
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
      tokens: { ...methodsOf(store.tokens, tokenNeeds), ...tokenWrites },
    },
    keyspaces: methodsOf(port.keyspaces, keyspaceNeeds),
    lists: methodsOf(port.lists, listNeeds),
    operations: operationsUntil(operations, ended),
  };
}

/** The changes of tokens have several steps. They take no further step after `ended` aborts. */
export const tokenWritesUntil = (
  tokens: TokenPort,
  ended: AbortSignal,
  failure: Failure,
): Pick<TokenPort, "create" | "revoke"> => ({
  create: async (asked) =>
    unlessEnded(await tokens.create(asked, { signal: ended }), ended, failure),
  revoke: async (id) => unlessEnded(await tokens.revoke(id, { signal: ended }), ended, failure),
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
