/** Every fuzz target by name. */

import { checkArchiveKeyFile, checkArchiveSegment, checkArchiveTexts } from "./archive-segment.ts";
import { checkTar, checkTarContents } from "./backup-tar.ts";
import { checkBatch } from "./batch.ts";
import { checkControlCopy } from "./control-copy.ts";
import { checkDate } from "./date.ts";
import { checkDeno } from "./deno.ts";
import * as commandLine from "./command-line.ts";
import { checkDenoClient } from "./deno-client.ts";
import { checkStoredHistory } from "./history.ts";
import { checkApp } from "./http.ts";
import { checkAnswer, checkBatchAnswer } from "./http-answer.ts";
import { checkImport } from "./import.ts";
import { checkJobBatches } from "./job-batches.ts";
import { checkJobOptions } from "./job-options.ts";
import * as peer from "./peer.ts";
import { checkNode } from "./peer-node.ts";
import * as prompt from "./prompt.ts";
import { rawHttpTarget } from "./raw-http.ts";
import { checkRepeatedHeads } from "./repeated-heads.ts";
import * as record from "./record.ts";
import { checkCatalogCommand } from "./catalog.ts";
import { checkSeriesLines } from "./series.ts";
import { checkSeriesPage, checkSeriesRows } from "./series-rows.ts";
import { checkClientDate } from "./client-dates.ts";
import { checkExactJson } from "./exact-json.ts";
import { checkFieldIndex } from "./field-index.ts";
import { checkQueueRenames } from "./queue-renames.ts";
import { checkRequestJson } from "./request-json.ts";
import { checkQuery } from "./query.ts";
import { checkShardKey } from "./shard-key.ts";
import * as smallFiles from "./small-files.ts";
import * as snapshot from "./snapshot.ts";
import { checkState } from "./snapshot-state.ts";
import { checkRelay } from "./relay.ts";
import { checkEnclosed } from "./enclosed.ts";
import { checkNotice } from "./notices.ts";
import { checkReport } from "./reports.ts";
import { checkChecksums, checkOverlap } from "./standby.ts";
import { Tape } from "./tape.ts";
import type { Target } from "./target.ts";
import { checkPem } from "./pem.ts";
import { checkProxies } from "./proxies.ts";
import { checkTextRows } from "./text-rows.ts";
import { checkTokenRow } from "./tokens.ts";
import { checkTraceRecord } from "./traces.ts";
import { checkTreePages } from "./tree-pages.ts";

interface Options {
  readonly tapeBytesMax: number;
  /** Runs with a fixed seed in the unit tests: a fraction of a second of them. */
  readonly testRuns: number;
}

function onTape(
  name: string,
  { tapeBytesMax, testRuns }: Options,
  check: (tape: Tape) => void | Promise<void>,
): Target {
  return { name, tapeBytesMax, testRuns, check: (input) => check(new Tape(input)) };
}

export const targets: readonly Target[] = [
  onTape("peer-codec", { tapeBytesMax: 256, testRuns: 5_000 }, peer.checkPeerCodec),
  onTape("peer-frames", { tapeBytesMax: 128, testRuns: 200 }, peer.checkFrames),
  onTape("peer-stranger", { tapeBytesMax: 128, testRuns: 400 }, peer.checkStranger),
  onTape("peer-dialer", { tapeBytesMax: 128, testRuns: 400 }, peer.checkDialer),
  onTape("peer-session", { tapeBytesMax: 512, testRuns: 100 }, peer.checkSession),
  onTape("peer-node", { tapeBytesMax: 1024, testRuns: 20 }, checkNode),
  onTape("exact-json", { tapeBytesMax: 128, testRuns: 500 }, checkExactJson),
  onTape("request-json", { tapeBytesMax: 256, testRuns: 1_000 }, checkRequestJson),
  onTape("relay", { tapeBytesMax: 1024, testRuns: 100 }, checkRelay),
  onTape("log-crashes", { tapeBytesMax: 512, testRuns: 20 }, record.checkCrashes),
  onTape("log-flips", { tapeBytesMax: 256, testRuns: 40 }, record.checkFlips),
  onTape("log-losses", { tapeBytesMax: 256, testRuns: 40 }, record.checkLosses),
  onTape("log-anything", { tapeBytesMax: 512, testRuns: 40 }, record.checkAnything),
  onTape("history", { tapeBytesMax: 2_048, testRuns: 40 }, checkStoredHistory),
  onTape("hard-state", { tapeBytesMax: 128, testRuns: 200 }, smallFiles.checkHardState),
  onTape("identity", { tapeBytesMax: 128, testRuns: 300 }, smallFiles.checkIdentity),
  onTape("truncation-note", { tapeBytesMax: 64, testRuns: 1_000 }, smallFiles.checkNote),
  onTape("backup-tar", { tapeBytesMax: 128, testRuns: 300 }, checkTar),
  onTape("backup-contents", { tapeBytesMax: 64, testRuns: 1_000 }, checkTarContents),
  onTape("archive-segment", { tapeBytesMax: 128, testRuns: 300 }, checkArchiveSegment),
  onTape("archive-key-file", { tapeBytesMax: 64, testRuns: 1_000 }, checkArchiveKeyFile),
  onTape("archive-texts", { tapeBytesMax: 64, testRuns: 1_000 }, checkArchiveTexts),
  onTape("proxies", { tapeBytesMax: 128, testRuns: 500 }, checkProxies),
  onTape("pem", { tapeBytesMax: 128, testRuns: 200 }, checkPem),
  onTape("token-row", { tapeBytesMax: 128, testRuns: 2_000 }, checkTokenRow),
  onTape("enclosed-message", { tapeBytesMax: 128, testRuns: 2_000 }, checkEnclosed),
  onTape("trace-record", { tapeBytesMax: 128, testRuns: 2_000 }, checkTraceRecord),
  onTape("standby-checksums", { tapeBytesMax: 128, testRuns: 2_000 }, checkChecksums),
  onTape("standby-overlap", { tapeBytesMax: 16, testRuns: 2_000 }, checkOverlap),
  onTape("catalog-command", { tapeBytesMax: 128, testRuns: 1_000 }, checkCatalogCommand),
  onTape("control-copy", { tapeBytesMax: 128, testRuns: 500 }, checkControlCopy),
  onTape("client-dates", { tapeBytesMax: 16, testRuns: 5_000 }, checkClientDate),
  onTape("queue-renames", { tapeBytesMax: 64, testRuns: 2_000 }, checkQueueRenames),
  onTape("shard-key", { tapeBytesMax: 64, testRuns: 20_000 }, checkShardKey),
  onTape("query", { tapeBytesMax: 256, testRuns: 3_000 }, checkQuery),
  onTape("field-index", { tapeBytesMax: 128, testRuns: 9_000 }, checkFieldIndex),
  onTape("block-notice", { tapeBytesMax: 128, testRuns: 2_000 }, checkNotice),
  onTape("node-report", { tapeBytesMax: 128, testRuns: 2_000 }, checkReport),
  onTape("snapshot-transfer", { tapeBytesMax: 64, testRuns: 300 }, snapshot.checkTransfer),
  onTape("snapshot-forged", { tapeBytesMax: 128, testRuns: 400 }, snapshot.checkForged),
  onTape("snapshot-state", { tapeBytesMax: 64, testRuns: 20 }, checkState),
  onTape("tree-pages", { tapeBytesMax: 256, testRuns: 60 }, checkTreePages),
  onTape("text-rows", { tapeBytesMax: 256, testRuns: 600 }, checkTextRows),
  onTape("series-lines", { tapeBytesMax: 64, testRuns: 200 }, checkSeriesLines),
  onTape("series-page", { tapeBytesMax: 128, testRuns: 500 }, checkSeriesPage),
  onTape("series-rows", { tapeBytesMax: 64, testRuns: 40 }, checkSeriesRows),
  onTape("http-app", { tapeBytesMax: 256, testRuns: 50 }, checkApp),
  onTape("http-heads", { tapeBytesMax: 64, testRuns: 3_000 }, checkRepeatedHeads),
  onTape("http-answer", { tapeBytesMax: 512, testRuns: 500 }, checkAnswer),
  onTape("batch-answer", { tapeBytesMax: 128, testRuns: 500 }, checkBatchAnswer),
  onTape("deno-kv", { tapeBytesMax: 256, testRuns: 400 }, checkDeno),
  onTape("deno-client", { tapeBytesMax: 128, testRuns: 2_000 }, checkDenoClient),
  onTape("batch", { tapeBytesMax: 256, testRuns: 100 }, checkBatch),
  onTape("date", { tapeBytesMax: 64, testRuns: 3_000 }, checkDate),
  onTape("job-batches", { tapeBytesMax: 512, testRuns: 40 }, checkJobBatches),
  onTape("job-options", { tapeBytesMax: 512, testRuns: 40 }, checkJobOptions),
  onTape("prompt-parser", { tapeBytesMax: 64, testRuns: 150 }, prompt.checkParser),
  onTape("prompt-rendering", { tapeBytesMax: 128, testRuns: 100 }, prompt.checkRendering),
  onTape("prompt-keys", { tapeBytesMax: 128, testRuns: 10 }, prompt.checkTypedKeys),
  onTape("prompt-editor", { tapeBytesMax: 256, testRuns: 20 }, prompt.checkEditor),
  onTape("prompt-completion", { tapeBytesMax: 128, testRuns: 60 }, prompt.checkCompletion),
  onTape("prompt-pipe", { tapeBytesMax: 128, testRuns: 60 }, prompt.checkPipe),
  onTape("prompt-terminal", { tapeBytesMax: 128, testRuns: 20 }, prompt.checkTerminal),
  onTape("import", { tapeBytesMax: 64, testRuns: 60 }, checkImport),
  onTape("config", { tapeBytesMax: 64, testRuns: 500 }, commandLine.checkConfig),
  onTape("arguments", { tapeBytesMax: 64, testRuns: 500 }, commandLine.checkArguments),
  onTape("command-line", { tapeBytesMax: 64, testRuns: 1 }, commandLine.checkProcess),
  rawHttpTarget(),
];
