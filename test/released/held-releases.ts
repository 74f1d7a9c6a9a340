/** The features of 1.4.0, for the tests of upgrades and holds. */

import withDates from "./27f6b16c.json" with { type: "json" };

/** The features that 1.4.0 knows, sorted. */
export const releasedFeatures = [...withDates.features, "job-groups", "step-records"].toSorted();
