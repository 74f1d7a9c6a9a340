/**
 * Cancels moves. A new node that does not vote yet is exchanged for an old one that still votes, and the shard then retires the new
 * replica as it retires any other that is not wanted. A move whose new replica votes has copied its data, and is left to end.
 */

import { unknownKeyspace } from "../../../api/operations/keyspace-request.ts";
import type { NodeId } from "../../../raft/entry.ts";
import {
  votesOn,
  withEachShard,
  type Catalog,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import { badRequest, type Result } from "../../../store/failure.ts";
import type { MoveSelection } from "../../../store/keyspaces.ts";
import {
  isInPlace,
  keyspaceNamed,
  liveShards,
  movesBetween,
  nameOfShard,
} from "./catalog-views.ts";
import { withMaintenance } from "./decisions.ts";
import { keyspacesPhrase, nodesAre } from "./phrases.ts";
import type { Topology } from "./placement.ts";
import { nodeIn } from "./topology.ts";

export function withMovesCancelled(
  before: Catalog,
  topology: Topology,
  selection: MoveSelection,
): Result<{ readonly catalog: Catalog; readonly notes: readonly string[] }> {
  const found = selected(before, topology, selection);
  if (!found.ok) return found;
  const moving = found.shards.filter((shard) => shard.revision > 0 && !isInPlace(shard));
  let catalog = withEachShard(before, (shard) =>
    moving.includes(shard) ? cancelled(shard, topology) : shard,
  );
  const kept = topology.nodes.filter(({ id }) =>
    movesBetween(before, catalog).some(({ to }) => to.includes(id)),
  );
  // Self-repair would begin the same moves again at once.
  const down =
    typeof before.head.repairAfterMs === "number" ? kept.filter(({ isUp }) => !isUp) : [];
  for (const { id } of down) {
    const marked = withMaintenance(catalog, topology, { id, isInMaintenance: true });
    if (marked.ok) catalog = marked.catalog;
  }
  const drained = kept.filter(({ isDrained }) => isDrained);
  const going = moving.filter((shard) => catalog.shards.includes(shard));
  const names = keyspacesPhrase(going.map((shard) => nameOfShard(before, shard)));
  const notes = [
    down.length > 0 &&
      `${nodesAre(idsOf(down), "down, and now under maintenance")}; kv member maintenance ID --undo lets the repair begin again`,
    drained.length > 0 &&
      `${nodesAre(idsOf(drained), "still drained")}; end that with kv member drain ID --undo`,
    going.length > 0 &&
      `in ${names}, the new replicas vote already, or no old replica can take their place; kv keyspace set changes the number of replicas`,
  ];
  return { ok: true, catalog, notes: notes.filter((text) => text !== false) };
}

const idsOf = (nodes: Topology["nodes"]): NodeId[] => nodes.map(({ id }) => id);

function selected(
  catalog: Catalog,
  topology: Topology,
  { keyspace: name, shard: number }: MoveSelection,
): Result<{ readonly shards: readonly Shard[] }> {
  const all = liveShards(catalog, topology);
  if (name === undefined) return { ok: true, shards: all };
  const keyspace = keyspaceNamed(catalog, topology, name);
  if (keyspace === undefined || keyspace.isDeleted) return unknownKeyspace(name);
  const own = all.filter((shard) => shard.keyspace === keyspace.id);
  if (number === undefined) return { ok: true, shards: own };
  const shards = own.filter((shard) => shard.number === number);
  if (shards.length > 0) return { ok: true, shards };
  return badRequest(`keyspace ${name} has no shard ${number}; see kv move list`, "shard");
}

function cancelled(shard: Shard, topology: Topology): Shard {
  const leaving = shard.voters
    .map(({ node }) => node)
    .filter((id) => !shard.wanted.includes(id) && votesOn(shard, id) && nodeIn(topology, id));
  const wanted = shard.wanted.map((id) => (votesOn(shard, id) ? id : (leaving.shift() ?? id)));
  return wanted.every((id, at) => id === shard.wanted[at]) ? shard : { ...shard, wanted };
}
