/**
 * A cluster that was formed on a network asks for tokens before there is one. Any other cluster is closed by its first token
 * for good: it does not open when the last token has ended. A sentinel among the tokens says so to all nodes.
 */

import { isLoopback, type NodeConfig } from "../config/node-config.ts";
import type { ReplicaStore } from "../../server/app/replica-store.ts";
import type { Clock } from "../../server/ports.ts";
import type { Identity } from "../../storage/directory/identity.ts";
import { formatAddress } from "../../server/socket/address.ts";
import type { NodeContext } from "../running/node-context.ts";

/** No leader, or a full disk, may last for a while. */
const retryMs = 10_000;

export interface KeepClosedOptions {
  readonly config: Pick<NodeConfig, "isOpen">;
  readonly identity: Pick<Identity, "asksForTokens"> | undefined;
  readonly clock: Pick<Clock, "after" | "soon">;
  /** The node stops. */
  readonly isOver: () => boolean;
  /** Called once, when the cluster is closed. */
  readonly closed: () => void;
}

interface ClosableStore {
  readonly tokens: Pick<ReplicaStore["tokens"], "close">;
  readonly tokenTable: Pick<ReplicaStore["tokenTable"], "closed" | "hasClosedSentinel">;
}

/** Makes the sentinel now, or after the first token. Tries again until there is one. A node with `--open` makes none. */
export function keepClosed(
  { tokens, tokenTable }: ClosableStore,
  { config: { isOpen }, identity, clock, isOver, closed }: KeepClosedOptions,
): void {
  const close = async (): Promise<void> => {
    if (isOpen || tokenTable.hasClosedSentinel || isOver()) return;
    const failure = await tokens.close();
    if (failure !== null) clock.after(retryMs, () => void close());
  };
  // The table changes while an entry is applied, and no write may begin there.
  const closeSoon = (): void =>
    clock.soon(() => {
      if (!isOver()) closed();
      void close();
    });
  if ((identity?.asksForTokens === true && !isOpen) || tokenTable.closed.aborted) closeSoon();
  else tokenTable.closed.addEventListener("abort", closeSoon, { once: true });
}

const dayMs = 86_400_000;

/** A node on a network warns after its start if it has no tokens yet, and every day if it runs with `--open`. */
export function warnOfAccess({ config, clock, log }: NodeContext, hasTokens: boolean): void {
  const { httpListen, isOpen, tls } = config;
  if (isLoopback(httpListen.host)) return;
  if (isOpen) {
    const warn = (): void =>
      log.warn(
        `every program that reaches ${formatAddress(httpListen)} may read and change everything; start the node without --open to ask for tokens`,
      );
    warn();
    clock.every(dayMs, warn);
  } else if (!hasTokens) {
    const command = "kv token create ops --admin --secret-file FILE";
    log.warn(
      `this cluster has no tokens yet: requests are refused until there is one (${command})`,
    );
  }
  if (tls !== null) return;
  log.warn(
    "tokens and values can be read on the way; set --tls-cert, or put a proxy with TLS in front",
  );
}
