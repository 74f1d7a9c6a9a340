/**
 * The catalog as this node has applied it. The state machine reports each change of its rows, so a request finds its
 * keyspace without a read.
 */

import { shardDepthDefault, type ShardLayout } from "../../../client/wire/shard-key.ts";
import type { NodeId } from "../../raft/entry.ts";
import { prefixRange } from "../commands/key-range.ts";
import type { Row } from "../commands/row.ts";
import type { RowChanged } from "../port/changes.ts";
import type { StateMachine } from "../port/port.ts";
import { catalogPrefix, type CatalogWrite } from "./catalog-command.ts";
import { emptyCatalog, evictedNodes, type Catalog, type Keyspace, type Shard } from "./catalog.ts";

/** A keyspace that is not deleted, with its shards in their order. */
export interface FoundKeyspace {
  readonly keyspace: Keyspace;
  readonly shards: readonly Shard[];
}

export const layoutOf = ({ keyspace, shards }: FoundKeyspace): ShardLayout => ({
  shards: Math.max(1, shards.length),
  depth: keyspace.shardDepth ?? shardDepthDefault,
});

/** A shard in its keyspace. */
export interface ShardPlace extends ShardLayout {
  readonly keyspace: string;
  readonly shard: number;
}

export function placeIn(found: FoundKeyspace, shard: number): ShardPlace {
  const { shards, depth } = layoutOf(found);
  return { shards, depth, keyspace: found.keyspace.name, shard };
}

/** The plan of the catalog for the leader of one group. The results follow its changes. */
export interface LeaderPlan {
  /** Null for `default`. */
  planned(): NodeId | null;
  /** An operator keeps all leaders off the node. */
  isEvicted(id: NodeId): boolean;
}

type CatalogRow = Pick<Row, "key" | "value"> & { readonly revision: number };

interface ParsedRow {
  readonly revision: number;
  readonly value: unknown;
}

/** The forms of the catalog that follow from the rows. */
interface Views {
  readonly catalog: Catalog;
  readonly byName: ReadonlyMap<string, FoundKeyspace>;
  readonly byGroup: ReadonlyMap<number, Shard>;
  readonly evicted: readonly NodeId[];
}

export class CatalogTable {
  /** See `RowFollower`. */
  copiedIndex = 0;
  /** By the names of the rows. */
  readonly #rows = new Map<string, ParsedRow>();
  /** Null after a change. */
  #views: Views | null = null;
  readonly #onChange: () => void;

  /** `onChange` is called while an entry is applied, so it must not read the table at once. */
  constructor(onChange: () => void = () => {}) {
    this.#onChange = onChange;
  }

  /** It is the same object until a row changes. */
  get current(): Catalog {
    return this.#currentViews.catalog;
  }

  /** Equal on nodes with equal rows, because each change raises the newest revision or lowers the number of rows. */
  get digest(): string {
    const revisions = [...this.#rows.values()].map(({ revision }) => revision);
    return `${revisions.reduce((a, b) => Math.max(a, b), 0)}/${revisions.length}`;
  }

  find(name: string): FoundKeyspace | null {
    return this.#currentViews.byName.get(name) ?? null;
  }

  /** Tokens up to this place that name the keyspace were made for an earlier one. 0 if there are none. */
  lastFormerToken(name: string): number {
    const { formerTokens } = this.current.head;
    return formerTokens && Object.hasOwn(formerTokens, name) ? (formerTokens[name] ?? 0) : 0;
  }

  shard(group: number): Shard | null {
    return this.#currentViews.byGroup.get(group) ?? null;
  }

  /** Null if the group is no shard of a keyspace that exists. */
  placeOf(group: number): ShardPlace | null {
    for (const found of this.#currentViews.byName.values()) {
      const shard = found.shards.find((each) => each.group === group);
      if (shard !== undefined) return placeIn(found, shard.number);
    }
    return null;
  }

  leaderPlanOf(group: number): LeaderPlan {
    return {
      planned: () => this.shard(group)?.wanted[0] ?? null,
      isEvicted: (id) => this.#currentViews.evicted.includes(id),
    };
  }

  /** The writes that turn `current` into `next`. */
  writesFor(next: Catalog): CatalogWrite[] {
    const [before, after] = [rowsOf(this.current), rowsOf(next)];
    return [...new Set([...before.keys(), ...after.keys()])].flatMap((name): CatalogWrite[] => {
      const [old, value] = [before.get(name), after.get(name)];
      if (old === value || JSON.stringify(old) === JSON.stringify(value)) return [];
      const text = value === undefined ? null : JSON.stringify(value);
      return [[name, this.#rows.get(name)?.revision ?? 0, text]];
    });
  }

  /** Replaces the table by the rows of a state. Call it before the first `changed`, and for a new state. */
  load(machine: Pick<StateMachine, "readRows">): void {
    const whole = { reverse: false, keysOnly: false };
    const rows = machine.readRows((reader) => [...reader.scan(prefixRange(catalogPrefix), whole)]);
    this.replace(rows);
  }

  replace(rows: readonly CatalogRow[]): void {
    this.#rows.clear();
    for (const row of rows) this.#put(row);
    this.#noteChange();
  }

  /** Called for each changed row, so it must be fast for all other rows. */
  changed({ key, row }: Pick<RowChanged, "key" | "row">): void {
    if (key.charCodeAt(0) !== 0 || !key.startsWith(catalogPrefix)) return;
    if (row === null) this.#rows.delete(key.slice(catalogPrefix.length));
    else this.#put(row);
    this.#noteChange();
  }

  #put({ key, value, revision }: CatalogRow): void {
    const parsed: unknown = JSON.parse(new TextDecoder().decode(value));
    this.#rows.set(key.slice(catalogPrefix.length), { revision, value: parsed });
  }

  #noteChange(): void {
    this.#views = null;
    this.#onChange();
  }

  get #currentViews(): Views {
    return (this.#views ??= viewsOf(catalogIn(this.#rows)));
  }
}

/** The rows have checksums, and this program has written them, so their fields are not checked. */
function catalogIn(rows: ReadonlyMap<string, ParsedRow>): Catalog {
  const listOf = <T>(kind: string): T[] =>
    [...rows]
      .filter(([name]) => name.startsWith(`${kind}/`))
      .map(([name, { value }]) => [Number(name.slice(kind.length + 1)), value as T] as const)
      .sort(([a], [b]) => a - b)
      .map(([, value]) => value);
  const head = (rows.get("head")?.value as Catalog["head"] | undefined) ?? emptyCatalog.head;
  return { head, keyspaces: listOf("keyspace"), shards: listOf("shard"), nodes: listOf("node") };
}

const rowsOf = ({ head, keyspaces, shards, nodes }: Catalog): ReadonlyMap<string, object> =>
  new Map<string, object>([
    ["head", head],
    ...keyspaces.map((each) => [`keyspace/${each.id}`, each] as const),
    ...shards.map((each) => [`shard/${each.group}`, each] as const),
    ...nodes.map((each) => [`node/${each.id}`, each] as const),
  ]);

function viewsOf(catalog: Catalog): Views {
  const byName = new Map<string, FoundKeyspace>();
  const byKeyspace = Map.groupBy(catalog.shards, ({ keyspace }) => keyspace);
  for (const keyspace of catalog.keyspaces) {
    const shards = (byKeyspace.get(keyspace.id) ?? []).filter(({ isDeleted }) => !isDeleted);
    shards.sort((a, b) => a.number - b.number);
    if (!keyspace.isDeleted) byName.set(keyspace.name, { keyspace, shards });
  }
  const byGroup = new Map(catalog.shards.map((each) => [each.group, each]));
  return { catalog, byName, byGroup, evicted: evictedNodes(catalog) };
}
