/** A real S3 server on loopback: SeaweedFS. */

import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { S3Requests } from "../../../cmd/archive/store/s3-requests.ts";
import { s3SettingsOf } from "../../../cmd/archive/store/s3-settings.ts";
import { freePorts } from "../ports.ts";
import { KvProcess } from "../process.ts";
import type { Scope } from "../scope.ts";
import { until } from "../wait.ts";

export const hasS3Server = spawnSync("weed", ["version"]).status === 0;
export const whyNoS3Server = "weed is not installed (conda-forge: seaweedfs)";

/** Returns the variables for the bucket `bucket`. With the access key `reader`, they cannot write. */
export async function startS3(scope: Scope) {
  const directory = scope.temporaryDirectory();
  const [accessKey, secretKey] = ["test-access", "test/secret+0123456789"];
  const identity = {
    name: "test",
    credentials: [{ accessKey, secretKey }],
    actions: ["Admin", "Read", "Write", "List"],
  };
  const reader = {
    name: "reader",
    credentials: [{ accessKey: "reader", secretKey }],
    actions: ["Read", "List"],
  };
  writeFileSync(join(directory, "s3.json"), JSON.stringify({ identities: [identity, reader] }));
  const ports = await freePorts(8);
  const portFlags = ["s3", "master", "volume", "filer"].flatMap((part, at) => [
    `-${part}.port=${ports[2 * at]}`,
    `-${part}.port.grpc=${ports[2 * at + 1]}`,
  ]);
  const flags =
    "-s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir=. -s3.config=s3.json -s3.port.iceberg=0 -master.peers=none -master.telemetry=false -master.volumeSizeLimitMB=1024 -volume.max=32";
  void new KvProcess(scope, {
    name: "weed",
    directory,
    command: ["weed", "server", ...flags.split(" "), ...portFlags],
  });
  const environment = {
    AWS_ACCESS_KEY_ID: accessKey,
    AWS_SECRET_ACCESS_KEY: secretKey,
    AWS_ENDPOINT_URL: `http://127.0.0.1:${ports[0]}`,
  };
  const requests = new S3Requests(s3SettingsOf("s3://bucket", environment));
  await until("the bucket takes objects", 60_000, async () => {
    await requests.send({
      method: "PUT",
      expected: ["BucketAlreadyExists", "BucketAlreadyOwnedByYou"],
    });
    return requests.send({ method: "PUT", name: "ready", body: "x".repeat(10_000) });
  });
  return environment;
}
