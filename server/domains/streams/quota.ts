/** The writes of streams while space is short (`server/state/keys/quota-rules.ts`). */

import type { QuotaRules } from "../../state/keys/quota-rules.ts";
import { isHeadKey } from "./state/stream-rows.ts";

export const streamQuota: QuotaRules = {
  // Readers wait until a stream is closed, and its deletion frees space only later.
  ofOperations({ done, createdKeys }) {
    const addsNoMessage = done.every((each) => each.op === "stream" && each.value.length === 0);
    return done.length > 0 && addsNoMessage && !createdKeys.some(isHeadKey) ? "upkeep" : null;
  },
};
