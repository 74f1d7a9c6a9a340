/** A service with one node in the process of the test. */

import { serve, type Kind, type MethodOptions } from "../../../node/service/service.ts";
import { freePorts } from "../../e2e/ports.ts";
import type { Scope } from "../../e2e/scope.ts";

export async function serveAlone(
  scope: Scope,
  kinds: readonly Kind[],
  more: MethodOptions & { keyspace?: string } = {},
) {
  const [raft = 0, http = 0] = await freePorts(2);
  const cluster = `1=127.0.0.1:${raft}/127.0.0.1:${http}`;
  const dataDir = scope.temporaryDirectory();
  const service = await serve(kinds, { id: 1, cluster, dataDir, log: () => {}, ...more });
  scope.onEnd(() => service.stop());
  return service;
}

/** Stands for a computation, but leaves the processor to other tests. */
export function blockThread(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
