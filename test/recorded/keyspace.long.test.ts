/** The transcripts of the most used routes, on a keyspace through a node without a replica. */

import { test } from "uvu";
import { playOnKeyspaces } from "./recorded-keyspace.ts";

playOnKeyspaces(["keys", "batches", "ranges", "watch", "leases", "locks", "jobs"]);

test.run();
