/**
 * A cluster that was formed on a network asks for tokens before there is one. Any other one on a network is closed by its
 * first token for good: it does not open when the last token has expired. A mark among the tokens says so to all nodes.
 */

import { isLoopback, type NodeConfig } from "../config/node-config.ts";
import type { ReplicaStore } from "../../server/app/replica-store.ts";
import type { Clock } from "../../server/ports.ts";
import type { Identity } from "../../storage/directory/identity.ts";

/** No leader, or a full disk, may last for a while. */
const retryMs = 10_000;

export interface KeepClosedOptions {
  readonly config: Pick<NodeConfig, "httpListen" | "isOpen">;
  readonly identity: Pick<Identity, "asksForTokens"> | undefined;
  readonly clock: Pick<Clock, "after" | "soon">;
  /** The node stops. */
  readonly isOver: () => boolean;
}

interface ClosableStore {
  readonly tokens: Pick<ReplicaStore["tokens"], "close">;
  readonly tokenTable: Pick<ReplicaStore["tokenTable"], "closed" | "hasClosedMark">;
}

/** Makes the mark now, or after the first token. Tries again until there is one. */
export function keepClosed(
  { tokens, tokenTable }: ClosableStore,
  { config: { httpListen, isOpen }, identity, clock, isOver }: KeepClosedOptions,
): void {
  const isOnNetwork = !isLoopback(httpListen.host);
  const close = async (): Promise<void> => {
    if (tokenTable.hasClosedMark || isOver()) return;
    const failure = await tokens.close();
    if (failure !== null) clock.after(retryMs, () => void close());
  };
  // The table changes while an entry is applied, and no write may begin there.
  const closeSoon = (): void => clock.soon(() => void close());
  if (tokenTable.hasClosedMark) return;
  const isClosed = isOnNetwork && tokenTable.closed.aborted;
  if ((identity?.asksForTokens === true && !isOpen) || isClosed) closeSoon();
  else if (isOnNetwork) tokenTable.closed.addEventListener("abort", closeSoon, { once: true });
}
