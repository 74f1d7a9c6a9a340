/** The access token of all requests of this process, which `cmd/program.ts` sets. */

import type { ConnectOptions } from "../../client/client.ts";
import type { Reload } from "../process/reloaded-files.ts";

let source: Reload<string | null> = () => null;

export const accessToken: typeof source = (isComplete) => source(isComplete);

export function useAccessToken(token: string | null | typeof source): void {
  source = typeof token === "function" ? token : () => token;
}

/** A client keeps its token until a node rejects it, because its leases belong to the name of that token. */
export function tokenOption(): Pick<ConnectOptions, "token"> {
  const own = source;
  const first = own();
  return first === null ? {} : { token: () => own() ?? first };
}
