/** The features of 2.0.0, for the tests of upgrades and holds. */

import withDates from "./27f6b16c.json" with { type: "json" };

/** The features that 2.0.0 knows, sorted. */
export const releasedFeatures = [
  ...withDates.features,
  "job-groups",
  "step-records",
  "event-ids",
  "job-records",
  "list-conditions",
  "streams",
  "strict-indexes",
].toSorted();
