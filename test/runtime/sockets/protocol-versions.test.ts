/** Nodes with and without features on one network: each pair finds the version that both speak. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock, systemRandom } from "../../../node/process/system.ts";
import { PeerTransport } from "../../../server/replica/peers/transport.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { identityOf } from "../../server/peer-identities.ts";
import { DeafPeer } from "../../server/raw-peer.ts";
import { untilHolds } from "../../server/until-holds.ts";

const opened: { close(): void }[] = [];

test.after.each(() => {
  for (const each of opened.splice(0)) each.close();
});

/** A node that knows feature "a" and has one peer, at that port. */
async function nodeWithFeatures(
  id: number,
  port: number,
  peerPort: number,
): Promise<PeerTransport> {
  const host = "127.0.0.1";
  const nobodyCares = (): void => {};
  const transport = new PeerTransport({
    self: nodeId(id),
    listen: { host, port },
    peers: new Map([[nodeId(3 - id), [{ host, port: peerPort }]]]),
    secrets: () => [],
    identity: () => ({ ...identityOf(id), features: ["a"] }),
    clock: systemClock,
    random: systemRandom,
    events: {
      admit: () => null,
      connected: nobodyCares,
      disconnected: nobodyCares,
      rejected: (_peer, { rejection }) => assert.unreachable(rejection.detail),
      message: nobodyCares,
      warn: nobodyCares,
    },
  });
  opened.push(transport);
  await transport.start();
  return transport;
}

test("a peer without features is reached in its version, and after its upgrade in the newest", async () => {
  const before = await DeafPeer.open(2, true);
  const one = await nodeWithFeatures(1, 0, before.port);
  await untilHolds("node 1 reaches node 2", () => one.isConnected(nodeId(2)));
  assert.equal(one.identityOf(nodeId(2)), identityOf(2));
  before.close();
  await untilHolds("node 1 notices the end", () => !one.isConnected(nodeId(2)));
  const two = await nodeWithFeatures(2, before.port, one.port ?? 0);
  const known = (of: PeerTransport, id: number) => of.identityOf(nodeId(id))?.features?.join();
  await untilHolds("each knows what the other one knows", () => {
    return known(one, 2) === "a" && known(two, 1) === "a";
  });
});

test.run();
