/** Streams: lists of appends under a name (`state/stream-rows.ts`). */

import type { Domain } from "../domain.ts";
import { streamToolDeclarations } from "./routes/commands.ts";
import { streamDeclarations } from "./routes/operations.ts";
import { streamRules } from "./state/stream-operation.ts";
import { streamNeeds } from "./state/stream-needs.ts";
import { streamRows } from "./rows.ts";
import { streamOperations, streamRejections } from "./log-operations.ts";
import { streamQuota } from "./quota.ts";
import { streamsInRange } from "./routes/streams-in-range.ts";

export const streams: Domain = {
  name: "streams",
  namedData: streamsInRange,
  quota: streamQuota,
  rows: streamRows,
  needs: streamNeeds,
  operations: streamOperations,
  rejections: streamRejections,
  keyspaceDeclarations: [...streamDeclarations, ...streamToolDeclarations],
  rules: streamRules,
};
