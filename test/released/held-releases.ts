/** The released values of `--features-of`, each with the features that its executable has enabled. */

import withDates from "./27f6b16c.json" with { type: "json" };
import withJobOptions from "./6755b4cf.json" with { type: "json" };

/** The features that 1.4.0 knows, sorted. */
export const releasedFeatures = [...withDates.features, "job-groups", "step-records"].toSorted();

export const releasedHolds = [
  { version: "1.1.0", features: withJobOptions.features },
  { version: "1.2.0", features: withDates.features },
  // This release has no new feature.
  { version: "1.3.0", features: withDates.features },
  { version: "1.4.0", features: releasedFeatures },
] as const;
