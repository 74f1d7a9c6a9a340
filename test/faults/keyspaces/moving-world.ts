/**
 * Faults while replicas move. Five nodes, of which three vote in group 0, have three keyspaces, and keep them for all rounds:
 *
 *   1. clients begin with new keys in each keyspace and in `default`, at any node, so that many requests are relayed
 *   2. an operator moves replicas all the time (`operator.ts`)
 *   3. each fault waits for a move, and mostly meets the leader of that shard, or a node that gets or loses the replica
 *   4. after the last fault, the moves must end by themselves, and the replicas of each shard must be equal
 *   5. every key is read through every node, and the history of each keyspace must be linearizable
 */

import * as assert from "uvu/assert";
import {
  assertReplicasAgree,
  movesEnded,
  nodesInMove,
  putBallast,
  shardStatusAt,
  glanceMs,
} from "../../e2e/keyspaces.ts";
import { kvOutput } from "../../e2e/members-scene.ts";
import type { Scope } from "../../e2e/scope.ts";
import { pauseFor } from "../../e2e/wait.ts";
import { Random } from "../../raft/random.ts";
import { FaultClients } from "../clients.ts";
import type { Fault, FaultKind } from "../fault.ts";
import { playFaults, type RoundOptions } from "../round.ts";
import { assertSound } from "../verdict.ts";
import { World } from "../world.ts";
import { BusyOperator } from "./operator.ts";

const names = ["red", "green", "blue"];
/** A fault that stands may prevent moves, so the next one does not wait longer for a move. */
const moveWaitMs = 2_000;
/** The chance that a fault chooses its node by the roles in group 0. */
const groupZeroChance = 0.25;

/** Of one kind of fault. */
interface Tally {
  faults: number;
  /** The faults at whose proof a move was under way, and the sum of these moves. */
  duringMoves: number;
  moves: number;
}

export class MovingWorld {
  readonly operator: BusyOperator;
  readonly #tallies = new Map<string, Tally>();
  readonly #world: World;
  readonly #random: Random;
  /** Of all rounds. */
  readonly #clients: FaultClients[] = [];

  private constructor(world: World, operator: BusyOperator, random: Random) {
    this.#world = world;
    this.operator = operator;
    this.#random = random;
  }

  static async start(scope: Scope, seed: number): Promise<MovingWorld> {
    const world = await World.start(scope, {
      size: 5,
      founders: 3,
      fakesClocks: false,
      volumeBytes: 512 << 20,
    });
    const { cluster } = world;
    for (const name of names) {
      await kvOutput(scope, cluster.nodes, "keyspace", "create", name);
      await putBallast(cluster.node(1), name);
    }
    const operator = new BusyOperator(cluster, await movesEnded(cluster), new Random(seed));
    scope.onEnd(() => operator.pause());
    return new MovingWorld(world, operator, new Random(seed + 1));
  }

  async playRound({ seed, kinds, tell }: RoundOptions): Promise<void> {
    const { cluster, scope } = this.#world;
    const all = ["default", ...names].map((keyspace, at) => {
      const options = {
        keyspace,
        seed: seed + 100 * at,
        prefix: `${seed}/`,
        clients: 8,
        pauseMs: 50,
      };
      const clients = FaultClients.start(cluster, options);
      scope.onEnd(() => clients.stop());
      return { keyspace, clients };
    });
    const progress = () => Promise.all(all.map(({ clients }) => clients.progresses(10, 10_000)));
    await progress();
    this.operator.resume();
    await playFaults(this.#world, {
      seed,
      kinds: kinds.map((kind) => this.#duringMoves(kind)),
      tell,
    });
    await this.operator.settle();
    tell("all moves have ended");
    await progress();
    await Promise.all(all.map(({ clients }) => clients.stop()));
    await assertReplicasAgree(cluster);
    await Promise.all(all.map(({ clients }) => clients.readAll()));
    for (const { keyspace, clients } of all) {
      tell(`${keyspace}: ${clients.summary()}`);
      assertSound(clients);
      this.#clients.push(clients);
    }
  }

  /** Reads the keys of all rounds again, because later rounds could have lost them. */
  async assertNothingLost(): Promise<void> {
    for (const clients of this.#clients) {
      await clients.readAll();
      assertSound(clients);
    }
  }

  /** Throws if no fault has met a move, because such a run proves nothing. */
  summary(): string {
    const tallies = [...this.#tallies];
    assert.ok(
      tallies.some(([, { moves }]) => moves > 0),
      "a move was under way during a fault",
    );
    const total = (figure: "acknowledged" | "failed" | "unknown" | "read"): number =>
      this.#clients.reduce((sum, clients) => sum + clients[figure], 0);
    const columns = (...cells: (number | string)[]): string =>
      cells.map((cell) => String(cell).padStart(18)).join("");
    return [
      columns("", "faults", "during moves", "moves under way"),
      ...tallies.map(([kind, { faults, duringMoves, moves }]) =>
        columns(kind, faults, duringMoves, moves),
      ),
      `${this.operator.orders} orders of the operator, at least ${this.operator.endedMoves} moves ended`,
      `${total("acknowledged")} writes acknowledged, ${total("failed")} rejected, ${total("unknown")} unknown, ${total("read")} reads`,
    ].join("\n");
  }

  #duringMoves(kind: FaultKind): FaultKind {
    const draw = (random: Random): Fault => {
      const fault = kind.draw(random);
      const start = async (world: World): Promise<string> => {
        await this.#aimAtMove();
        const proof = await fault.start(world);
        const moves = this.operator.moving.length;
        const tally = this.#tallies.get(kind.name) ?? { faults: 0, duringMoves: 0, moves: 0 };
        this.#tallies.set(kind.name, {
          faults: tally.faults + 1,
          duringMoves: tally.duringMoves + Math.min(1, moves),
          moves: tally.moves + moves,
        });
        return `${proof}; moves under way: ${moves}`;
      };
      return { name: fault.name, start, heal: (world) => fault.heal(world) };
    };
    return { ...kind, draw };
  }

  async #aimAtMove(): Promise<void> {
    const [world, random] = [this.#world, this.#random];
    world.aim = () => null;
    const endMs = performance.now() + moveWaitMs;
    let { moving } = this.operator;
    for (; moving.length === 0 && performance.now() < endMs; { moving } = this.operator)
      await pauseFor(10);
    if (moving.length === 0 || random.float() < groupZeroChance) return;
    const keyspace = random.pick(moving);
    const [mover] = nodesInMove(world.cluster, keyspace);
    const status = await shardStatusAt(
      random.pick(world.cluster.running),
      keyspace.name,
      0,
      glanceMs,
    ).catch(() => null);
    world.aim = (target) => (target === "leader" ? status?.leaderId : mover?.id) ?? null;
  }
}
