/**
 * Every order in which a user can stop three nodes, delete their data and start them, and the check of one such order.
 *
 * The real handshakes and formation run over simulated sockets. Each order must end with a cluster that serves, or with
 * advice that works.
 */

import * as assert from "uvu/assert";
import { startOverAdvice } from "../../../server/replica/members/formation.ts";
import { founderIds, RestartScene, type UserAction } from "./scene.ts";

type Order = readonly (readonly [action: UserAction, ids: readonly number[]])[];

/** All merges of the sequences that keep the order within each. */
function merges(sequences: readonly Order[]): Order[] {
  if (sequences.every(({ length }) => length === 0)) return [[]];
  return sequences.flatMap(([first, ...rest], at) =>
    first === undefined ? [] : merges(sequences.with(at, rest)).map((tail) => [first, ...tail]),
  );
}

/** The nodes are alike, so one numbering of each order is enough: they stop in the order of their ids. The seed picks the leader. */
function ordersOf(ofNode: (id: number) => Order[], ...more: Order[]): Order[] {
  return merges([...founderIds.flatMap(ofNode), ...more]).filter((order) =>
    order.filter(([action]) => action === "stop").every(([, [id]], at) => id === at + 1),
  );
}

const steps = (id: number, ...actions: UserAction[]): Order =>
  actions.map((action) => [action, [id]]);

/** Each directory is deleted while its node is stopped. */
export const ordersOfStoppedNodes = (): Order[] =>
  ordersOf((id) => [steps(id, "stop", "delete", "start")]);

/** The directory that the nodes share is deleted once, at any moment. */
export const ordersOfSharedDirectory = (): Order[] =>
  ordersOf((id) => [steps(id, "stop", "start")], [["delete", founderIds]]);

/** Each directory is deleted at any moment: before its node stops, while it is stopped, or after its start. */
export const ordersOfAnyDeletion = (): Order[] =>
  ordersOf((id) => [steps(id, "stop", "start"), steps(id, "delete")]);

/** From within a handshake to after the replacement of a wiped member. */
const pausesMs = [0, 3, 100, 300, 300, 600, 1_200, 4_000];

/** Plays the order with pauses that the seed draws. The nodes must serve, at the latest after the user has followed their advice. */
export async function checkOrder(order: Order, seed: number): Promise<"new" | "kept" | "advised"> {
  const name = `seed ${seed}: ${order.map(([action, ids]) => `${action} ${ids.join("+")}`).join(", ")}`;
  const scene = await RestartScene.start(seed);
  const before = scene.machine(1).clusterId;
  for (const [action, ids] of order) {
    await scene.do(action, ids);
    scene.pass(scene.random.stream("user").pick(pausesMs));
  }
  // A node that has ended because of a deletion advises to start it again.
  scene.pass(1_000);
  await scene.do("start", founderIds);
  if (scene.serves()) {
    const isKept = scene.machine(1).clusterId === before;
    assert.is(scene.has("old"), isKept, `${name}: only the old cluster has the old key`);
    return isKept ? "kept" : "new";
  }
  const holders = scene.machines.filter(({ clusterId }) => clusterId !== null);
  const empty = scene.machines.filter(({ clusterId }) => clusterId === null);
  assert.ok(holders.length > 0, `${name}: all nodes are empty, and form no cluster`);
  assert.ok(empty.length > 0, `${name}: no node gives advice`);
  const named = `nodes? ${holders.map(({ id }) => id).join(" and ")} may have the data`;
  for (const { obstacle } of empty) {
    assert.match(
      obstacle ?? "",
      new RegExp(`${named}.*${startOverAdvice}`),
      `${name}: ${obstacle}`,
    );
  }
  await scene.wipe(founderIds);
  assert.ok(scene.serves() && !scene.has("old"), `${name}: the advice works`);
  return "advised";
}
