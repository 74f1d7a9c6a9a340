/**
 * A *port* is the interface through which the routes of a domain reach its data. A domain that only uses transactions needs
 * none, because the store checks their rights. Any other domain adds its port to `DomainPorts`, and declares it once, with one
 * row for each method. A method without a row does not compile. A call passes these wrappers:
 *
 *     route ─▶ 1. guard ─▶ 2. caller ─▶ 3. shard ─▶ the port that `create` has made on the replica
 *
 *   1. `guard.ts` checks the rights that the row needs, and writes the audit log.
 *   2. `portsFor` gives the caller its own idempotency keys, and ends the call when the caller loses its access.
 *   3. `portsOnShard` rejects the keys of other shards. A keyspace with one shard lacks this wrapper.
 *
 * Each wrapper has only the methods of the rows, so no route reaches a method that is not guarded. The wrappers are made once for
 * each token and replica.
 */

import { domainTable } from "../../base/domain-tables.ts";
import { notApplied, type Failure, type Result } from "../../store/failure.ts";
import type { OnceOptions, ReadOptions, RowSelection } from "../../store/options.ts";
import { wrappedMethods, type AnyMethod } from "./forward.ts";
import { scopedTo } from "./key-scope.ts";
import type { MethodNeeds } from "./needs.ts";
import type { ReplicaAccess } from "./replica-access.ts";
import type { KeyspaceRights, Need } from "./rights.ts";
import { unlessStale } from "./token-currency.ts";

/** The port of each domain that has one. A domain adds its port with `declare module`. */
export interface DomainPorts {}

export interface PortDeclaration<Name extends keyof DomainPorts> {
  readonly name: Name;
  /** Called once for each replica. */
  readonly create: (replica: ReplicaAccess) => DomainPorts[Name];
  readonly methods: {
    readonly [Method in keyof DomainPorts[Name]]: RowOf<DomainPorts[Name][Method]>;
  };
  /** Returns the methods that differ further for a caller. `port` has the wrapper for that caller already. */
  readonly forCaller?: (port: DomainPorts[Name], caller: Caller) => Partial<DomainPorts[Name]>;
}

export interface DeclaresPort {
  readonly port?: { [Name in keyof DomainPorts]: PortDeclaration<Name> }[keyof DomainPorts];
}

type RowOf<Method> = Method extends (...given: infer Given) => Promise<Result<unknown>>
  ? MethodRow<Given>
  : never;

type MethodRow<Given extends readonly unknown[] = unknown[]> = MethodNeeds<Given> & {
  /** Returns the failure if the call concerns another shard. Default: checks the keys and ranges of `needs`. */
  readonly onShard?: (rules: ShardChecks, ...given: Given) => Failure | null;
} & (
    | { readonly effect: "read" }
    | {
        readonly effect: "write" | "stream";
        /** The position of the argument with `idempotencyKey` and `signal`. With null, `forCaller` must do the work of wrapper 2. */
        readonly optionsAt: 0 | 1 | 2 | null;
      }
  );

/** Each method returns the failure if the shard does not have what it names (`server/app/keyspaces/shard-rules.ts`). */
export interface ShardChecks {
  key(key: string): Failure | null;
  keys(keys: readonly string[]): Failure | null;
  selection(selection: RowSelection): Failure | null;
  /** Checks the revisions in the options of a read. */
  read(options: ReadOptions): Failure | null;
}

/** The programs with one token, or those without a token while the cluster is open. */
export interface Caller {
  /** Aborts when the access ends. */
  readonly ended: AbortSignal;
  /** The answer after that end. */
  readonly failure: Failure;
  readonly token: { readonly name: string; readonly rights: KeyspaceRights } | null;
}

type AnyPort = Record<string, AnyMethod>;

interface DeclaredPort {
  readonly name: keyof DomainPorts;
  readonly create: (replica: ReplicaAccess) => AnyPort;
  readonly methods: Readonly<Record<string, MethodRow>>;
  readonly forCaller?: (port: AnyPort, caller: Caller) => AnyPort;
}

const declaredPorts = domainTable((domains: readonly { readonly port?: DeclaredPort }[]) =>
  domains.flatMap(({ port }) => port ?? []),
);

const eachPort = (make: (declared: DeclaredPort) => AnyPort): DomainPorts =>
  Object.fromEntries(declaredPorts().map((each) => [each.name, make(each)])) as never;

export const portsOn = (replica: ReplicaAccess): DomainPorts =>
  eachPort(({ create }) => create(replica));

/** Makes each port anew, of what `wrap` returns for it. */
export const wrappedPorts = (
  ports: DomainPorts,
  wrap: (port: AnyPort, declared: DeclaredPort) => AnyPort,
): DomainPorts => eachPort((declared) => wrap(ports[declared.name] as never, declared));

export const portsFor = (ports: DomainPorts, caller: Caller): DomainPorts =>
  wrappedPorts(ports, (port, { methods, forCaller }) => {
    const own = wrappedMethods(port, methods, (forward, row) =>
      methodFor(forward, row as MethodRow, caller),
    );
    return { ...own, ...forCaller?.(own, caller) };
  });

function methodFor(forward: AnyMethod, row: MethodRow, caller: Caller): AnyMethod {
  const { ended, failure, token } = caller;
  if (row.effect === "read") {
    return async (a, b, c) => {
      const answer = (ended.aborted ? failure : await forward(a, b, c)) as Result<object>;
      if (ended.aborted) return failure;
      return token === null ? answer : unlessStale(answer);
    };
  }
  const { effect, optionsAt } = row;
  if (optionsAt === null) return forward;
  return async (...given) => {
    const asked = (given[optionsAt] ?? {}) as OnceOptions;
    const signal = asked.signal ? AbortSignal.any([asked.signal, ended]) : ended;
    given[optionsAt] = { ...(token === null ? asked : scopedTo(token.name, asked)), signal };
    const answer = (await forward(...given)) as Result<object>;
    if (effect === "write") return unlessEnded(answer, ended, failure);
    return ended.aborted ? failure : answer;
  };
}

/** The answer to a write. If it was not executed because its access has ended, it says so. */
export const unlessEnded = <T extends { readonly ok: true }>(
  answer: T | Failure,
  ended: AbortSignal,
  failure: Failure,
): T | Failure => (ended.aborted && !answer.ok && answer.outcome !== "unknown" ? failure : answer);

export const portsOnShard = (ports: DomainPorts, rules: ShardChecks): DomainPorts =>
  wrappedPorts(ports, (port, { methods }) =>
    wrappedMethods(port, methods, (forward, row) => {
      const { effect, needs, onShard } = row as MethodRow;
      return (a, b, c) => {
        const failure = onShard ? onShard(rules, a, b, c) : otherShardIn(needs(a, b, c), rules);
        if (failure === null) return forward(a, b, c);
        return Promise.resolve(effect === "write" ? notApplied(failure) : failure);
      };
    }),
  );

function otherShardIn(needs: Need | readonly Need[], rules: ShardChecks): Failure | null {
  const all = [needs].flat();
  let failure = rules.keys(all.flatMap((need) => (need.kind === "key" ? need.key : [])));
  for (const need of all) if (need.kind === "range") failure ??= rules.selection(need.range);
  return failure;
}
