/** A node that copies the tokens and the catalog from a scripted peer. */

import * as assert from "uvu/assert";
import { tokenKeyStart, TokenTable } from "../../../server/api/access/token-table.ts";
import { ControlCopy } from "../../../server/app/keyspaces/control-copy.ts";
import { defaultLimits } from "../../../server/limits.ts";
import { encodeJson } from "../../../server/protocol/peer-json.ts";
import { index, nodeId } from "../../../server/raft/entry.ts";
import type { Replica } from "../../../server/replica/loop/replica.ts";
import { watchesOf } from "../../../server/replica/requests/watching.ts";
import { catalogPrefix } from "../../../server/state/catalog/catalog-command.ts";
import { CatalogTable } from "../../../server/state/catalog/catalog-table.ts";
import type { ChangeSink } from "../../../server/state/port/changes.ts";
import { TestTime } from "../../test-time.ts";

export const head = {
  group: 0,
  method: "POST",
  target: "/control-rows",
  headers: [],
  address: null,
};

/** A node with an empty state at index 1. */
export function controlScene() {
  const [clock, tokens, catalog] = [new TestTime().clock(), new TokenTable(), new CatalogTable()];
  const world = { response: {}, isCurrent: true, sink: null as ChangeSink | null };
  const replica = {
    appliedIndex: 1,
    leadership: { leaderId: 2 },
    configuration: { members: [{ id: 2, incarnation: "member" }] },
    read: (done: (answer: object) => void) => done({ ok: world.isCurrent }),
    machine: {
      applied: { appliedIndex: 1 },
      lookup: () => ({ type: "list", rows: [] }),
      readRows: () => [],
      watch: (sink: ChangeSink) => (world.sink = sink),
    },
  } as unknown as Replica;
  watchesOf(replica, { clock, limits: defaultLimits, tokens, catalog });
  const send = async () => {
    const { response } = world;
    const body = response instanceof Uint8Array ? response : encodeJson(response);
    const answer = { status: 200, headers: {}, body };
    return { kind: "answered", answer } as const;
  };
  const copy = new ControlCopy({
    ...{ self: nodeId(1), clock, tokens, catalog },
    incarnation: () => "own",
    replica: () => replica,
    relay: () => ({ send, isSilent: () => false }),
    fatal: (error) => assert.unreachable(String(error)),
  });
  return {
    ...{ copy, world },
    state: () => [tokens.count, catalog.current.head.plans],
    /** The copy has no token, and `at` plans. */
    copyAt: (at: number) => {
      const row = { key: `${catalogPrefix}head`, revision: at, value: btoa(`{"plans":${at}}`) };
      world.response = { index: at, digest: "", rows: { tokens: [], catalog: [row] } };
      return copy.refresh();
    },
    /** The entry adds a token, and sets the plans to `at`. */
    apply: (at: number) => {
      const [revision, value] = [index(at), encodeJson({ plans: at })];
      for (const key of [`${tokenKeyStart}${at}\0${at}`, `${catalogPrefix}head`]) {
        const row = { key, value, contentType: null, revision, createRevision: revision };
        world.sink?.changed({ type: "put", key, row, revisionsBefore: null, rowBefore: null });
      }
      world.sink?.applied(revision);
    },
  };
}
