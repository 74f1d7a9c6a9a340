/** Plays the transcripts in `http/` on one node of the executable. */

import { test } from "uvu";
import { HttpPlayer } from "./http-player.ts";
import { RecordedNode } from "./recorded-node.ts";
import { playTranscripts } from "./transcript.ts";

playTranscripts("http", async (scope, cases) =>
  new HttpPlayer(scope, await RecordedNode.start(scope)).playAll(cases),
);

test.run();
