/** The transcripts of the other routes of data, on a keyspace through a node without a replica. */

import { test } from "uvu";
import { playOnKeyspaces } from "./recorded-keyspace.ts";

playOnKeyspaces(["deno", "elections", "history", "objects", "series", "unstorage"]);

test.run();
