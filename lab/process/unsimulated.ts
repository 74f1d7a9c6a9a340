/** The answer of a simulated node to requests that need real files or a real process. */

import type { Failure } from "../../server/store/failure.ts";

export const unsimulated = async (): Promise<Failure> => ({
  ok: false,
  code: "not_implemented",
  detail: "a simulated node has no metrics, no backups and no standby; use a real node",
});
