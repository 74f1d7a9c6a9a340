/**
 * Records what `../replay.test.ts` compares with. Run it once after a release, on the unchanged source of that release:
 *
 *   bun test/released/replay/record.ts COMMIT
 *
 * Each sample without a recording gets the checksums of its logs. The sample of COMMIT also gets drawn logs.
 * Never record a file again to make the test pass: nodes and archives of the release have computed these checksums.
 */

import { existsSync } from "node:fs";
import { Scope } from "../../e2e/scope.ts";
import { drawnLogs } from "./drawn-logs.ts";
import { recordingPath, replay, samples, storedLogs, writeRecording } from "./logs.ts";

const release = process.argv[2] ?? "";
if (!samples.includes(release)) throw new Error(`name a stored sample: ${samples.join(", ")}`);

const scope = new Scope();
try {
  for (const sample of samples.filter((each) => !existsSync(recordingPath(each)))) {
    const drawn = sample === release ? await drawnLogs() : {};
    const logs = Object.entries({ ...storedLogs(scope, sample), ...drawn });
    const checksums = Object.fromEntries(logs.map(([name, log]) => [name, replay(scope, log)]));
    writeRecording(sample, { drawn, checksums });
    for (const [name, { entries }] of logs)
      console.log(`${sample} ${name}: ${entries.length} entries`);
  }
} finally {
  await scope.end();
}
