/** The tokens and the catalog that a node copies while it is left behind. */

import { test } from "uvu";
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
import type { ChangeSink } from "../../../server/state/keys/changes.ts";
import { VirtualTime } from "../simulated-nodes.ts";

const head = { group: 0, method: "POST", target: "/control-rows", headers: [], address: null };

/** A node with an empty state at index 1. */
function scene() {
  const [clock, tokens, catalog] = [
    new VirtualTime().clock(),
    new TokenTable(),
    new CatalogTable(),
  ];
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
    const answer = { status: 200, headers: {}, body: encodeJson(world.response) };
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

test("no older copy, snapshot or entry brings back a token or a catalog", async () => {
  const { apply, copyAt, state, world } = scene();
  await copyAt(3);
  await copyAt(2);
  world.sink?.replaced(index(1));
  apply(2);
  apply(3);
  assert.equal(state(), [0, 3]);
  apply(4);
  assert.equal(state(), [1, 4]);
});

test("a response that is malformed, or lacks changed rows, does not count", async () => {
  const { copy, world } = scene();
  for (world.response of [{}, { index: 5, digest: "other" }, { index: 5, digest: "", rows: 1 }])
    assert.equal([(await copy.refresh())?.code, copy.ageMs], ["stale", Infinity]);
});

test("only a member gets a copy, and only of the newest state", async () => {
  const { copy, world } = scene();
  const statusFor = async (incarnation: string, isTrusted = true) => {
    const body = encodeJson({ incarnation, digest: "" });
    return (await copy.executeRelayed({ ...head, isTrusted, body }))?.status;
  };
  assert.is(await statusFor("member"), 200);
  assert.is(await statusFor("member", false), undefined);
  assert.is(await statusFor("removed"), 503);
  world.isCurrent = false;
  assert.is(await statusFor("member"), 503);
});

test.run();
