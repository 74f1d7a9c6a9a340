/** Series: values over time, summed up in buckets (`state/series.ts`). */

import type { Domain } from "../domain.ts";
import { seriesDeclarations } from "./routes/commands.ts";
import { runSeriesCommand } from "./state/series.ts";
import { seriesMachine } from "./state/series-machine.ts";
import { seriesResultCodec } from "./state/series-codec.ts";
import { pointsQuery } from "./state/series-reading.ts";
import { namesQuery } from "./state/series-names.ts";
import { port } from "./store/port.ts";
import { seriesRows } from "./rows.ts";

export const series: Domain = {
  name: "series",
  rows: seriesRows,
  keyspaceDeclarations: seriesDeclarations,
  port,
  rules: { runSeriesCommand },
  machine: seriesMachine,
  results: [seriesResultCodec],
  queries: [pointsQuery, namesQuery],
};
