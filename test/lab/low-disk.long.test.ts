/** The tests of locks, jobs and objects once more, while every disk is low. */

import { labOptions } from "../../lab/process/options.ts";
import { SimDisk } from "../../lab/world/disk.ts";
import { defaultLimits } from "../../server/limits.ts";
import { letAdditionsThrough } from "./shortage.ts";

const { diskFreeBytesMin } = defaultLimits;
Object.assign(labOptions.limits, { diskFreeBytesMin });
SimDisk.prototype.space = () => ({ freeBytes: 0.9 * diskFreeBytesMin, totalBytes: 2 ** 40 });
letAdditionsThrough();
