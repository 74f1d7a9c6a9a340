/**
 * A cluster that was formed on a network asks for tokens before there is one. Any other one on a network is closed by its
 * first token for good: it does not open when the last token has expired. A mark among the tokens says so to all nodes.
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

const dayMs = 86_400_000;

interface AccessState {
  /** Requests without a token are let in. */
  readonly isOpen: boolean;
  readonly hasTokens: boolean;
}

/** A node on a network warns after its start if other programs can reach its data, and repeats that every day with `--open`. */
export function warnOfAccess({ config, clock, log }: NodeContext, state: () => AccessState): void {
  const { httpListen, isOpen: isOpenOnPurpose, tls } = config;
  if (isLoopback(httpListen.host)) return;
  const address = formatAddress(httpListen);
  const warnIfOpen = (): void => {
    if (!state().isOpen) return;
    const advice = isOpenOnPurpose
      ? "start the node without --open to ask for tokens"
      : "the first token closes the cluster (kv token create ops --admin)";
    log.warn(`every program that reaches ${address} may read and change everything; ${advice}`);
  };
  warnIfOpen();
  if (isOpenOnPurpose) clock.every(dayMs, warnIfOpen);
  const { isOpen, hasTokens } = state();
  if (!isOpen && !hasTokens) {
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
