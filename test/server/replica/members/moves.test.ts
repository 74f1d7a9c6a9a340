/** How the members' list follows members that are at other addresses than it has them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Moves, type AddressPair } from "../../../../server/replica/members/moves.ts";
import { configuration, type Configuration } from "../../../../server/raft/configuration.ts";
import { nodeId } from "../../../../server/raft/entry.ts";

const [one, two, three] = [nodeId(1), nodeId(2), nodeId(3)];

const at = (port: number): AddressPair => ({ raft: `h:${port}`, http: `h:${port + 1}` });

/** Nodes 1 and on, at these ports. */
const listOf = (revision: number, ...ports: number[]): Configuration =>
  configuration(
    ports.map((port, i) => ({
      ...{ id: nodeId(i + 1), role: "voter", incarnation: String(i + 1) },
      ...at(port),
    })),
    { revision },
  );

test("the leader asks for the change once it reaches the member where that says it is", () => {
  const moves = new Moves({ self: one, list: listOf(0, 10, 20, 30), given: null });
  assert.ok(moves.heard(two, at(21), 0));
  assert.not(moves.heard(two, at(21), 0));
  assert.is(
    moves.next(one, () => "h:20"),
    null,
  );
  assert.is(
    moves.next(three, () => "h:21"),
    null,
  );
  assert.equal(
    moves.next(one, () => "h:21"),
    { kind: "update", id: two, ...at(21) },
  );
  moves.update(listOf(5, 10, 21, 30));
  assert.equal(moves.moved, []);
});

test("a member that has moved to the old address of another one waits until that one's change is done", () => {
  const moves = new Moves({ self: one, list: listOf(0, 10, 20, 30), given: null });
  moves.heard(two, at(30), 0);
  moves.heard(three, at(40), 0);
  const reachedAt = (id: typeof one): string => (id === two ? "h:30" : "h:40");
  assert.equal(moves.next(one, reachedAt), { kind: "update", id: three, ...at(40) });
  moves.update(listOf(1, 10, 20, 40));
  assert.equal(moves.next(one, reachedAt), { kind: "update", id: two, ...at(30) });
});

test("another member asks for the change of the leader, which cannot tell who reaches it", () => {
  const given = at(11);
  const leader = new Moves({ self: one, list: listOf(0, 10, 20, 30), given });
  assert.is(
    leader.next(one, () => null),
    null,
  );
  const other = new Moves({ self: two, list: listOf(0, 10, 20, 30), given: null });
  other.heard(one, given, 0);
  assert.equal(
    other.next(one, () => given.raft),
    { kind: "update", id: one, ...given },
  );
});

test("the only member believes what it was started with", () => {
  const moves = new Moves({ self: one, list: listOf(0, 10), given: at(11) });
  assert.equal(
    moves.next(one, () => null),
    { kind: "update", id: one, ...at(11) },
  );
});

test("an address that a person puts into the list afterwards stays there", () => {
  const moves = new Moves({ self: one, list: listOf(3, 10, 20, 30), given: null });
  moves.heard(two, at(20), 3);
  moves.update(listOf(7, 10, 29, 30));
  assert.equal(moves.moved, []);
  // Until the member comes and says that it is elsewhere.
  moves.heard(two, at(28), 7);
  assert.is(moves.moved.length, 1);
});

test("a log that is still being read does not count as a newer list", () => {
  const moves = new Moves({ self: two, list: listOf(0, 11, 20), given: null });
  moves.heard(one, at(11), 3);
  moves.update(listOf(3, 10, 20));
  assert.is(moves.moved.length, 1);
});

test.run();
