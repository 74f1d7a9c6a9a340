/** Chooses the `Rules` by which an entry is applied. `earlier/earlier-rules.ts` replaces members for entries from before the baseline. */

import type { Configuration } from "../raft/configuration.ts";
import { withEarlierRules } from "./earlier/earlier-rules.ts";
import { isActive } from "./features/known-features.ts";
import { newestRules, type Rules } from "./keys/newest-rules.ts";

const noFeatures: readonly string[] = [];
const known = new WeakMap<readonly string[], Rules>();

/** Builds one object for each configuration, so that applying an entry allocates none. Null: the log has no configuration yet. */
export function rulesIn(configuration: Pick<Configuration, "features"> | null): Rules {
  const features = configuration?.features ?? noFeatures;
  let rules = known.get(features);
  if (rules === undefined) known.set(features, (rules = rulesOf(features)));
  return rules;
}

const rulesOf = (features: readonly string[]): Rules =>
  withEarlierRules(newestRules(), (feature) => isActive({ features }, feature));
