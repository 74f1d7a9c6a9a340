/** The features of earlier releases, for tests that write entries as these releases did. */

import { baseline } from "../../../server/state/features/known-features.ts";

const since2 = ["event-ids", "job-records", "list-conditions", "streams", "strict-indexes"];

/** The features that 1.4.0 enables by itself. With them, a job is keys. */
export const keyedFeatures = baseline.filter((name) => !since2.includes(name));
