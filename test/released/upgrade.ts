/** A cluster that is upgraded, or taken back, node by node under load. */

import { join } from "node:path";
import * as assert from "uvu/assert";
import { Cluster, type ClusterNode, electionMs } from "../e2e/cluster.ts";
import { type ProgramForm, type Release, root } from "../e2e/executable.ts";
import { keyspacesAt } from "../e2e/keyspaces.ts";
import type { Scope } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { FaultClients } from "../faults/clients.ts";
import { assertSound } from "../faults/verdict.ts";
import { assertSameDigest } from "./digest.ts";
import { buildReleased, checkOutReleased, whyNoHistory } from "./history.ts";
import { type ClientModule, UpgradeClient } from "./upgrade-client.ts";

const wholeMs = 30_000;
/** Cycles of each client between two steps. */
const cyclesBetween = 2;
/** Clients whose answers are checked for one order. Each asks some hundred times a second. */
const checkedClients = 3;
/** Between two requests of such a client if there are keyspaces, because each shard syncs a log of its own. */
const keyspacePausesMs = { paced: 500, full: 200 };

/** A program that checks each response, and continues until `stop`. */
type CheckingProgram = Pick<UpgradeClient, "cycles" | "failure" | "pace" | "stop">;

interface LoadOptions {
  /** Of the clients' keys; no other load may have had it. */
  readonly name: string;
  readonly seed: number;
  /** These get clients whose responses are checked for one order, as `default` does. */
  readonly keyspaces?: readonly string[];
  /** Further programs, which run already. The load waits for their cycles, and stops them. */
  readonly programs?: readonly CheckingProgram[];
  /** All clients keep their full rate, also while a node returns. Default: they leave the cores to that node. */
  readonly isFull?: boolean;
}

export interface Released {
  readonly release: Release;
  /** The directory with the released source. */
  readonly source: string;
  /** Three nodes of the released version. */
  readonly cluster: Cluster;
  /** The client libraries of the released version and of this one. */
  readonly modules: readonly ClientModule[];
}

/** No node runs yet. Null if the history here does not have the released version. */
export async function prepareReleased(
  scope: Scope,
  release: Release,
  flags: readonly string[] = [],
): Promise<Released | null> {
  if (whyNoHistory(release) !== null) return null;
  const source = checkOutReleased(scope, release);
  buildReleased(scope, release);
  const modules = await Promise.all([source, root].map(clientIn));
  const cluster = await Cluster.prepare(scope, { forms: [release, release, release], flags });
  return { release, source, cluster, modules };
}

/** All nodes run. Null if the history here does not have the released version. */
export async function startReleased(
  scope: Scope,
  release: Release,
  flags: readonly string[] = [],
): Promise<Released | null> {
  const released = await prepareReleased(scope, release, flags);
  released?.cluster.startAll();
  await released?.cluster.whole();
  return released;
}

async function clientIn(project: string): Promise<ClientModule> {
  return (await import(join(project, "client/client.ts"))) as ClientModule;
}

/** Stops a node in order and starts another version on its directory. */
export async function replaceNode(cluster: Cluster, id: number, form: ProgramForm): Promise<void> {
  const node = cluster.node(id);
  if (node.isRunning) await node.stop();
  node.form = form;
  node.start();
  await cluster.whole(wholeMs);
}

async function post(node: ClusterNode, path: string, json: object): Promise<void> {
  const headers = { "Content-Type": "application/json" };
  const answer = await node.ask("POST", path, { headers, body: JSON.stringify(json) });
  if (answer.status !== 200) throw new Error(`${path}: ${answer.text}`);
}

export async function lead(cluster: Cluster, node: ClusterNode): Promise<void> {
  await until(`node ${node.id} leads`, 2 * electionMs, async () => {
    await post(node, "/v1/transfer", { to: node.id });
    return true;
  });
  await cluster.whole(wholeMs);
}

/**
 * Takes the steps one after the other while clients write, read and watch. Afterwards everything that
 * was acknowledged is there, every answer fits into one order, and all nodes have the same state.
 */
export async function underLoad(
  scope: Scope,
  { cluster, modules }: Released,
  { name, seed, keyspaces = [], programs: more = [], isFull = false }: LoadOptions,
  steps: readonly (() => Promise<void>)[],
): Promise<void> {
  const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
  const { token } = cluster;
  const inDefault = modules.map((module, at) => {
    return new UpgradeClient({ module, endpoints, name: `${name}-${at}`, token });
  });
  const programs = [...inDefault, ...more];
  if (isFull) for (const program of programs) program.pace.stayFast();
  const pauseMs = keyspacePausesMs[isFull ? "full" : "paced"];
  const pace = keyspaces.length === 0 ? {} : { pauseMs };
  const common = { seed, clients: checkedClients, prefix: `${name}/`, ...pace };
  const checked = [
    FaultClients.start(cluster, common),
    ...keyspaces.map((keyspace) => FaultClients.start(cluster, { ...common, keyspace })),
  ];
  const stop = (): Promise<unknown> => {
    return Promise.all([...checked, ...programs].map((each) => each.stop()));
  };
  scope.onEnd(async () => {
    // After a failure, which the test tells of.
    await stop().catch(() => null);
  });
  const progress = async (): Promise<void> => {
    const goals = programs.map((program) => program.cycles + cyclesBetween);
    await until("the clients go on", wholeMs, () => {
      if (programs.some(({ failure }) => failure !== null)) return true;
      const behind = programs.filter(({ cycles }, at) => cycles < (goals[at] ?? 0));
      if (behind.length === 0) return true;
      for (const program of behind) program.pace.hurry();
      throw new Error(`cycles: ${programs.map(({ cycles }) => cycles).join(", ")}`);
    });
    for (const { failure } of programs) if (failure !== null) throw failure;
    // The next step meets requests of all programs.
    for (const program of programs) program.pace.hurry();
  };
  for (const step of steps) {
    await progress();
    await step();
  }
  await progress();
  await stop();
  for (const clients of checked) {
    await clients.readAll();
    assertSound(clients);
    assert.ok(clients.acknowledged > 0, clients.summary());
  }
  const bases = keyspaces.length === 0 ? [""] : await shardPathsAt(cluster.node(1));
  for (const base of bases) await assertSameDigest(scope, cluster, base);
}

/** The paths of all shards, also of `default`. */
async function shardPathsAt(node: ClusterNode): Promise<string[]> {
  const all = [{ name: "default", shardCount: 1 }, ...(await keyspacesAt(node))];
  return all.flatMap(({ name, shardCount: length = 1 }) =>
    Array.from({ length }, (_, shard) => `/keyspaces/${name}/shards/${shard}`),
  );
}

const large = "x".repeat(200_000);
/** More than what a node keeps in memory before it writes its state, so that the log can go. */
const largeCount = 32;

/** Brings `receiver` back after its leader has given up the log, so that it needs a snapshot. */
export async function forceSnapshot(
  cluster: Cluster,
  leader: ClusterNode,
  receiver: ClusterNode,
): Promise<void> {
  await lead(cluster, leader);
  const { lastLogIndex } = await receiver.status();
  await receiver.stop();
  for (let count = 0; count < largeCount; count++)
    await leader.mustPut(`large-${count % 4}`, large);
  await until("the log is given up", 2 * wholeMs, async () => {
    await post(leader, "/v1/compact", {});
    return (await leader.status()).firstLogIndex > lastLogIndex + 1;
  });
  receiver.start();
  await cluster.whole(wholeMs);
  await until(`node ${receiver.id} has the snapshot`, wholeMs, async () => {
    return (await receiver.status()).firstLogIndex > lastLogIndex + 1;
  });
}
