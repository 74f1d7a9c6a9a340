/** The tests of locks, jobs and objects once more, while every disk is low. */

import { labOptions } from "../../lab/process/options.ts";
import { SimDisk } from "../../lab/world/disk.ts";
import { ClusterKeyspaces } from "../../server/domains/keyspaces/cluster-keyspaces.ts";
import { defaultLimits } from "../../server/limits.ts";
import { letAdditionsThrough } from "./shortage.ts";

const { diskFreeBytesMin } = defaultLimits;
Object.assign(labOptions.limits, { diskFreeBytesMin });
SimDisk.prototype.space = () => ({ freeBytes: 0.9 * diskFreeBytesMin, totalBytes: 2 ** 40 });
letAdditionsThrough();

// A new keyspace is placed on no low disk, and some tests need one.
// oxlint-disable-next-line typescript/unbound-method
const { survey } = ClusterKeyspaces.prototype;
ClusterKeyspaces.prototype.survey = async function () {
  const found = await survey.call(this);
  const withRoom = [...found.reports].map(
    ([id, own]) => [id, { ...own, spareBytes: 1e9 }] as const,
  );
  return { ...found, reports: new Map(withRoom) };
};
