/** The hidden rows that follow from jobs. */

import { isHidden } from "../../../state/rows/hidden-rows.ts";
import { jobGroupPrefix } from "./job-groups.ts";
import { stepsIndexPrefix } from "./step-upkeep.ts";
import { takenIndexPrefix } from "./taken-jobs.ts";

/** These rows are read only at the newest revision, and are never watched. So the histories leave them out. */
export const isInJobIndex = (key: string): boolean =>
  isHidden(key) &&
  (key.startsWith(takenIndexPrefix) ||
    key.startsWith(jobGroupPrefix) ||
    key.startsWith(stepsIndexPrefix));
