/** The image in real containers: the line of the manual, and three nodes with the variables of `deploy/compose.yaml`. */

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { version } from "../../../node/process/version.ts";
import { executable, root } from "../executable.ts";
import { stepsWith } from "../manual-steps.ts";
import { KvProcess } from "../process.ts";
import { scopedTest, type Scope } from "../scope.ts";
import { until } from "../wait.ts";
import { addImage, isSkipped, startEngine } from "./engine.ts";
import { Network } from "./network.ts";
import { Shell } from "../bash.ts";
import { repository, stepMs } from "./site.ts";

const image = `${repository}:${version}`;

/** Podman changes the firewall for a published port, so it runs in a network namespace of its own. */
async function lineToTry(scope: Scope): Promise<void> {
  const name = `kv-try-${process.pid}`;
  const inside = ["nsenter", `--net=/run/netns/${name}`];
  const shell = new Shell();
  await shell.run(`ip netns add ${name}; ip -netns ${name} link set lo up`);
  scope.onEnd(async () => void (await shell.attempt(`ip netns delete ${name}`)));
  const line = stepsWith("docker run", "docs/operate/deployment.md").replace(
    "docker",
    "exec podman",
  );
  const node = new KvProcess(scope, { name: "podman run", command: [...inside, "sh", "-c", line] });
  const curl = `${inside.join(" ")} curl --silent --fail --noproxy '*' --max-time 10 localhost:8001/v1/kv/greeting`;
  await until("the node accepts a write", stepMs, () => shell.run(`${curl} -X PUT -d hello`));
  assert.is(await shell.run(curl), "hello");
  assert.is(await shell.run("podman port --latest"), "8001/tcp -> 127.0.0.1:8001");
  node.signal("SIGINT");
  await node.endsWithin(stepMs);
  assert.is(await shell.run("podman ps --all --quiet; podman volume ls --quiet"), "");
}

async function threeContainers(scope: Scope): Promise<void> {
  const compose = readFileSync(join(root, "deploy/compose.yaml"), "utf8");
  const [, members = ""] = /KV_CLUSTER: (.*)/.exec(compose) ?? [];
  const variables = { KV_CLUSTER: members, KV_SECRET: randomBytes(16).toString("hex") };
  const shell = new Shell(variables, scope.temporaryDirectory());
  const network = await Network.create(scope, 4);
  const names = ["kv-1", "kv-2", "kv-3"];
  for (const [at, name] of names.entries()) {
    const flags = [
      ...(await network.addHost(name)).flags,
      `--name=${name}`,
      `--volume=${name}:/data`,
    ];
    await shell.run(
      `podman run --detach --env KV_CLUSTER --env KV_SECRET --env KV_NODEID=${at + 1} "$@"`,
      ...flags,
      image,
    );
  }
  const healthy = (name: string) =>
    until(
      `${name} is healthy`,
      stepMs,
      async () => (await shell.attempt(`podman healthcheck run ${name}`)).isOk,
    );
  const kv = (name: string, words: string) =>
    shell.run(`podman exec --env KV_TOKEN ${name} kv ${words}`);
  for (const name of names) await healthy(name);
  assert.is(await shell.run("podman exec kv-1 id -u"), "10001");
  await shell.fails("podman exec kv-1 kv put greeting hello", /token/);
  shell.variables["KV_TOKEN"] = await shell.run(
    "podman exec kv-1 sh -c 'printenv KV_SECRET | kv token create ops --admin --secret-file /dev/stdin'",
  );
  await kv("kv-1", "put greeting hello");
  assert.is(await kv("kv-2", "get greeting"), "hello");

  await kv("kv-1", "transfer 1");
  await shell.run("podman kill kv-1");
  await until("the other nodes accept a write", stepMs, () => kv("kv-2", "put meanwhile written"));
  await shell.run("podman start kv-1");
  await healthy("kv-1");
  assert.is(await kv("kv-1", "get meanwhile"), "written");

  await kv("kv-3", "backup - > monday.sqlite");
  await shell.run(
    `${executable} restore monday.sqlite --data-dir new; grep -q written monday.sqlite`,
  );

  await shell.run(`podman stop --time 120 ${names.join(" ")}`);
  for (const name of names) {
    assert.is(await shell.run(`podman inspect --format '{{.State.ExitCode}}' ${name}`), "0");
    await shell.run(`podman run --rm --network none --volume ${name}:/data ${image} check`);
  }
  await shell.run(`podman start ${names.join(" ")}`);
  await healthy("kv-3");
  assert.is(await kv("kv-3", "get greeting"), "hello");
}

scopedTest(
  "the image runs as one node to try, and as three containers with volumes",
  async (scope) => {
    if (isSkipped("nsenter", "iptables", "curl", "openssl")) return;
    await startEngine(scope);
    addImage(image, executable);
    const withoutSecret = `podman run --rm --network none ${image} --nodeid 1`;
    await new Shell().fails(withoutSecret, /set KV_SECRET/);
    await lineToTry(scope);
    await threeContainers(scope);
  },
);

test.run();
