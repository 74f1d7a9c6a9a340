/** Series: values over time, summed up in buckets (`state/series.ts`). */

import type { Domain } from "../domain.ts";
import { seriesDeclarations } from "./routes/commands.ts";

export const series: Domain = {
  name: "series",
  keyspaceDeclarations: seriesDeclarations,
};
