/** The tests of locks, jobs and objects once more, while all data is above its quota. */

import { Quota } from "../../server/replica/loop/space/quota.ts";
import { letAdditionsThrough } from "./shortage.ts";

// The cluster of a story has no option for a quota.
Object.defineProperty(Quota.prototype, "bytes", { get: () => -1 });
letAdditionsThrough();
