/** Messages for a node that cannot start because of its addresses. */

import type { NodeConfig } from "./node-config.ts";
import { StartError } from "../process/exit.ts";

/** Explains why a port cannot be opened. `purpose` names its use and its flag. */
export function portError(error: unknown, address: string, purpose: string): unknown {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "EADDRINUSE") {
    return new StartError(
      `${address}, the address for ${purpose}, is in use; stop the process that uses it, or choose another address`,
    );
  }
  const { message } = error as Error;
  // Bun reports an unknown host name without a code.
  if (code === undefined && !message.startsWith("Failed to listen")) return error;
  const reason = code ?? "no such address";
  const isOfHost = code === undefined || /^(?:ENOTFOUND|EAI_|EADDRNOTAVAIL)/.test(code);
  const advice = isOfHost ? "; use an address of this machine, or check DNS and /etc/hosts" : "";
  return new StartError(
    `${address}, the address for ${purpose}, cannot be opened (${reason})${advice}`,
  );
}

export function foreignDirectory({ directory }: NodeConfig, detail: string): StartError {
  return new StartError(
    `${directory} belongs to another cluster: ${detail}; use the addresses of that cluster, or another --data-dir; ` +
      `after a restore, stop the nodes of the old cluster first`,
  );
}
