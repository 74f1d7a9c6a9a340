/** Nodes with `single: true` that stop with their test. */

import * as assert from "uvu/assert";
import { startNode, type EmbeddedNode, type SingleNodeOptions } from "../../../node/start-node.ts";
import type { Scope } from "../../e2e/scope.ts";

export const limitMs = 30_000;

export async function startSingle(
  scope: Scope,
  more: Omit<SingleNodeOptions, "single"> = {},
): Promise<EmbeddedNode> {
  const node = await startNode({ single: true, ...more });
  scope.onEnd(() => node.stop());
  return node;
}

export async function rejectsWith(promise: Promise<unknown>, text: string): Promise<void> {
  const message = await promise.then(() => "no rejection", String);
  assert.ok(message.includes(text), `"${message}" lacks "${text}"`);
}
