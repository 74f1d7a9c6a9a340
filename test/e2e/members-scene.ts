/** Runs commands against nodes, and reads the role of a member. */

import * as assert from "uvu/assert";
import type { ClusterNode } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { KvProcess } from "./process.ts";
import type { Scope } from "./scope.ts";

/** How long a newcomer may take to be a member, and to catch up. */
export const joinMs = 20_000;

interface Said {
  readonly code: number | null;
  readonly out: string;
  readonly error: string;
}

/** A one-shot command to these nodes. */
export async function kvTo(
  scope: Scope,
  nodes: readonly ClusterNode[],
  ...words: string[]
): Promise<Said> {
  const endpoints = nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(",");
  const command = [...commandLineOf("executable"), ...words, "--endpoints", endpoints];
  const process = new KvProcess(scope, { name: `kv ${words.join(" ")}`, command });
  const { code } = await process.endsWithin(15_000);
  return { code, out: process.stdout, error: process.stderr };
}

export async function kvOutput(scope: Scope, nodes: readonly ClusterNode[], ...words: string[]) {
  const { code, out, error } = await kvTo(scope, nodes, ...words);
  assert.is(code, 0, `kv ${words.join(" ")}: ${error}`);
  return out;
}

export async function memberRole(id: number, at: ClusterNode): Promise<string | null> {
  const { members } = await at.status();
  return members.find((member) => member.id === id)?.role ?? null;
}
