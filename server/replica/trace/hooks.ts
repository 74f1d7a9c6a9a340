/**
 * Functions of the program around a node that hear of each step. They cannot change anything: they get copies, and a
 * function that throws is logged and not called again.
 */

import { isError } from "../../../client/wire/realms.ts";
import type { MemberRole, Configuration } from "../../raft/configuration.ts";
import type { Index, LogEntry, NodeId } from "../../raft/entry.ts";
import type { NodeObserver } from "./observer.ts";
import { operationOf } from "./traced-operation.ts";

export type HookName = keyof NodeObserver;

export const hookNames: readonly HookName[] = [
  ...(["proposed", "sent", "written", "synced", "acknowledged", "committed"] as const),
  ...(["applied", "answered", "leader", "member", "snapshot", "compacted"] as const),
  ...(["connected", "disconnected", "damaged"] as const),
];

type Arguments<Name extends HookName> = Parameters<Required<NodeObserver>[Name]>;

export class Hooks {
  readonly #observer: NodeObserver;
  readonly #warn: (text: string) => void;
  readonly #failed = new Set<HookName>();
  /** The roles that the observer knows. Null before the first configuration. */
  #roles: ReadonlyMap<NodeId, MemberRole> | null = null;
  #leader: NodeId | null = null;
  /** The newest entry that was reported as proposed. */
  #proposed: Pick<LogEntry, "index" | "term"> | null = null;
  #firstIndex: Index | null = null;

  constructor(observer: NodeObserver, warn: (text: string) => void) {
    this.#observer = observer;
    this.#warn = warn;
  }

  call<Name extends HookName>(name: Name, ...given: Arguments<Name>): void {
    const hook = this.#hookOf(name);
    if (hook === null) return;
    try {
      const returned: unknown = Reflect.apply(hook, this.#observer, given);
      if (returned instanceof Promise) returned.catch((error: unknown) => this.#off(name, error));
    } catch (error) {
      this.#off(name, error);
    }
  }

  /** Calls a hook once for each entry. */
  entries(
    name: "proposed" | "sent" | "written" | "synced" | "committed" | "applied",
    entries: readonly LogEntry[],
    to?: NodeId,
  ): void {
    if (this.#hookOf(name) === null) return;
    for (const entry of entries) {
      const observed = { revision: entry.index, term: entry.term, ...operationOf(entry) };
      if (to === undefined) this.call(name as "written", observed);
      else this.call("sent", observed, to);
    }
  }

  /** The leader has these entries in its log. Entries that were reported before are left out. */
  proposed(entries: readonly LogEntry[]): void {
    const last = this.#proposed;
    const isNew = ({ index, term }: LogEntry): boolean =>
      last === null || term > last.term || (term === last.term && index > last.index);
    const added = entries.filter(isNew);
    this.#proposed = added.at(-1) ?? last;
    this.entries("proposed", added);
  }

  leader(id: NodeId | null): void {
    if (id === this.#leader) return;
    this.#leader = id;
    this.call("leader", id);
  }

  members({ members }: Configuration): void {
    const before = this.#roles;
    this.#roles = new Map(members.map(({ id, role }) => [id, role]));
    if (before === null) return;
    for (const [id, role] of this.#roles) {
      if (before.get(id) !== role) this.call("member", id, role === "voter" ? role : "learner");
    }
    for (const id of before.keys()) if (!this.#roles.has(id)) this.call("member", id, "removed");
  }

  logBegins(firstIndex: Index): void {
    const before = this.#firstIndex ?? firstIndex;
    this.#firstIndex = firstIndex;
    if (firstIndex > before) this.call("compacted", firstIndex - 1);
  }

  #hookOf(name: HookName): Required<NodeObserver>[HookName] | null {
    return this.#failed.has(name) ? null : (this.#observer[name] ?? null);
  }

  #off(name: HookName, error: unknown): void {
    if (this.#failed.has(name)) return;
    this.#failed.add(name);
    const reason = isError(error) ? (error.stack ?? error.message) : String(error);
    this.#warn(`\`observe.${name}\` has failed and is not called any more: ${reason}`);
  }
}
