/** What the tests of a standby of real processes share: commands, and waits for the standby. */

import * as assert from "uvu/assert";
import type { Cluster } from "./cluster.ts";
import { type ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";
import { until } from "./wait.ts";

const commandMs = 20_000;
export const standbyCatchUpMs = 20_000;

export const urlOfNode = ({ httpPort }: ClusterNode): string => `http://127.0.0.1:${httpPort}`;

export async function kvAt(
  scope: Scope,
  node: ClusterNode | readonly string[],
  ...words: readonly string[]
) {
  const endpoints = "httpPort" in node ? urlOfNode(node) : node.join();
  const command = [...commandLineOf("executable"), ...words, "--endpoints", endpoints];
  const child = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
  const { code } = await child.endsWithin(commandMs);
  return { code, text: child.stdout + child.stderr };
}

/** Waits until the standby has the newest entry of the source, and compares their hashes. */
export async function assertCaughtUp(standby: ClusterNode, source: Cluster): Promise<void> {
  await until("the standby has the state of its source", standbyCatchUpMs, async () => {
    const [own, leader] = [await standby.status(), await (await source.leader()).status()];
    if (own.appliedIndex !== leader.appliedIndex)
      throw new Error(`applied ${own.appliedIndex}, source ${leader.appliedIndex}`);
    assert.is(own.stateHash, leader.stateHash);
    return true;
  });
}

export async function untilFollowing(standby: ClusterNode): Promise<Record<string, unknown>> {
  return until("the standby follows", standbyCatchUpMs, async () => {
    const answer = await standby.ask("GET", "/v1/standby");
    const state = answer.json();
    return state["state"] === "following" && state["lagEntries"] === 0 && state["lagKnown"]
      ? state
      : null;
  });
}
