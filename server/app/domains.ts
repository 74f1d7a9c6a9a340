/**
 * The list of all domains. No other file of the core imports a feature of the product.
 *
 * The order is part of the stored data: the layers of the domains see the changes of an entry in this order. The help lists the
 * commands in it too. So add a new domain at the end.
 */

import { useDomains } from "../base/domain-tables.ts";
import { cluster } from "../domains/cluster/domain.ts";
import { deno } from "../domains/deno/domain.ts";
import type { Domain } from "../domains/domain.ts";
import { indexes } from "../domains/indexes/domain.ts";
import { jobs } from "../domains/jobs/domain.ts";
import { keys } from "../domains/keys/domain.ts";
import { keyspaces } from "../domains/keyspaces/domain.ts";
import { leases } from "../domains/leases/domain.ts";
import { objects } from "../domains/objects/domain.ts";
import { series } from "../domains/series/domain.ts";
import { standby } from "../domains/standby/domain.ts";
import { streams } from "../domains/streams/domain.ts";
import { tokens } from "../domains/tokens/domain.ts";

export const domains: readonly Domain[] = [
  keys,
  indexes,
  leases,
  jobs,
  series,
  streams,
  objects,
  cluster,
  keyspaces,
  tokens,
  standby,
  deno,
];

useDomains(domains);
