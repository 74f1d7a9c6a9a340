/** The image in real containers: the line of the manual, and the services of `deploy/compose.yaml`, new and upgraded. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { version } from "../../../node/process/version.ts";
import { skipped } from "../../harness/skipped.ts";
import { buildReleased, whyNoHistory } from "../../released/history.ts";
import { executable, lastRelease, releasedExecutable, root } from "../executable.ts";
import { stepsWith } from "../manual-steps.ts";
import { KvProcess } from "../process.ts";
import { scopedTest, type Scope } from "../scope.ts";
import { pauseFor, until, untilMoreWrites } from "../wait.ts";
import { ComposeProject, nodeNames as names, resolveFile } from "./compose-project.ts";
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

const composeSteps = stepsWith("deploy/.env", "docs/operate/deployment.md");
/** The steps of the manual before and after `up`. */
const [writeSettings = "", firstUse = ""] = composeSteps
  .replaceAll("docker compose --file deploy/compose.yaml exec -T", "podman exec")
  .split(/^docker compose .* up .*/m);
const copyFiles = `mkdir -p deploy; cp -R ${root}/deploy/compose* deploy`;

/** Follows the manual after `up`. Podman publishes no port here, so curl goes to the container. */
async function makeToken(shell: Shell, project: ComposeProject): Promise<void> {
  const curl = `curl --fail --noproxy '*' --connect-to ::${project.addresses.get("kv-1")}:`;
  const output = await shell.run(`${firstUse.replace("curl", curl)}echo; echo "$KV_TOKEN"`);
  shell.variables["KV_TOKEN"] = output.split("\n").at(-1) ?? "";
}

async function archiver(shell: Shell, project: ComposeProject): Promise<void> {
  const ofShell = { KV_KEY_FILE: "/of/shell", AWS_ACCESS_KEY_ID: "of-shell" };
  Object.assign(shell.variables, ofShell);
  const { environment = {} } = await project.service("archive");
  delete shell.variables["KV_KEY_FILE"];
  assert.equal(
    ["KV_TOKEN", "KV_SECRET", ...Object.keys(ofShell)].filter((name) => environment[name]),
    [],
  );
  await shell.run(`
    token=$(podman exec --env KV_TOKEN kv-1 kv token create archiver --backup)
    printf '%s\\n' ARCHIVE=/archive/prod KV_TOKEN=$token >> deploy/.env`);
  await project.up("archive");
  await until("the archive can be restored", stepMs, () =>
    shell.run("podman exec archive kv restore /archive/prod --keep-tokens --data-dir /tmp/new"),
  );
  await shell.run("podman rm --force --time 120 archive");
}

async function newProject(scope: Scope): Promise<void> {
  const shell = new Shell({}, scope.temporaryDirectory());
  const project = new ComposeProject(shell, await Network.create(scope, 4));
  await shell.run(`${copyFiles}; ${writeSettings}`);
  assert.is(await shell.run("stat --format %a deploy/.env"), "600");
  for (const name of names) await project.up(name);
  const healthy = (name: string) => project.untilHealthy(name);
  const kv = (name: string, words: string) =>
    shell.run(`podman exec --env KV_TOKEN ${name} kv ${words}`);
  for (const name of names) await healthy(name);
  assert.is(await shell.run("podman exec kv-1 id -u"), "10001");
  await shell.fails("podman exec kv-1 kv put greeting hello", /token/);
  await makeToken(shell, project);
  assert.is(await kv("kv-2", "get greeting"), "hello");
  await archiver(shell, project);

  await kv("kv-1", "transfer 1");
  await shell.run("podman kill kv-1");
  await until("the other nodes accept a write", stepMs, () => kv("kv-2", "put meanwhile written"));
  await shell.run("podman start kv-1");
  await healthy("kv-1");
  assert.is(await kv("kv-1", "get meanwhile"), "written");

  await kv("kv-3", "backup - > monday.sqlite");
  await shell.run(
    `${executable} restore monday.sqlite --keep-tokens --data-dir new; grep -q written monday.sqlite`,
  );

  await shell.run(`podman stop --time 120 ${names.join(" ")}`);
  for (const name of names) {
    assert.is(await shell.run(`podman inspect --format '{{.State.ExitCode}}' ${name}`), "0");
    await shell.run(
      `podman run --rm --network none --volume data-${name.at(-1)}:/data ${image} check`,
    );
  }
  await shell.run(`podman start ${names.join(" ")}`);
  await healthy("kv-3");
  assert.is(await kv("kv-3", "get greeting"), "hello");
  await shell.run("podman rm --all --force --time 0; podman volume rm --all");
}

async function upgradedProject(scope: Scope): Promise<void> {
  const shell = new Shell({}, scope.temporaryDirectory());
  const project = new ComposeProject(shell, await Network.create(scope, 4));
  addImage("kv", releasedExecutable(lastRelease));
  await shell.run(`
    git -C ${root} archive ${lastRelease} deploy | tar -x
    echo KV_SECRET=$(openssl rand -hex 16) > deploy/.env`);
  await shell.fails(resolveFile, /CLUSTER_SCHEME=http to keep/);
  await shell.run("echo CLUSTER_SCHEME=http >> deploy/.env");
  for (const name of names) await project.up(name);
  for (const name of names) await project.untilHealthy(name);
  shell.variables["KV_TOKEN"] = await shell.run(
    "podman exec kv-1 sh -c 'printenv KV_SECRET | kv token create ops --admin --secret-file /dev/stdin'",
  );

  const acknowledged: string[] = [];
  const writer = { isOver: false, sent: 0 };
  const writing = (async () => {
    for (; !writer.isOver; await pauseFor(20)) {
      const key = `load/${writer.sent++}`;
      const host = project.addresses.get(`kv-${(writer.sent % names.length) + 1}`);
      const put = `curl --fail --noproxy '*' --max-time 3 -X PUT -d x -H "Authorization: Bearer $KV_TOKEN"`;
      if ((await shell.attempt(`${put} http://${host}:8001/v1/kv/${key}`)).isOk)
        acknowledged.push(key);
    }
  })();
  try {
    addImage("kv", executable);
    await shell.run(copyFiles);
    for (const name of names) {
      await project.up(name);
      await project.untilHealthy(name);
      await untilMoreWrites(10, stepMs, () => acknowledged.length);
      assert.match(await shell.run(`podman exec ${name} kv --version`), `kv/${version}`);
    }
  } finally {
    writer.isOver = true;
    await writing;
  }

  await shell.run("sed -i 's/=http$/=https/' deploy/.env");
  for (const name of names) {
    await project.up(name);
    await project.untilHealthy(name);
  }
  const exported = await shell.run("podman exec --env KV_TOKEN kv-1 kv export load/");
  const stored = new Set(exported.match(/load\/\d+/g));
  assert.equal(
    acknowledged.filter((key) => !stored.has(key)),
    [],
  );
}

scopedTest("the image runs as one node to try, and as the services of Compose", async (scope) => {
  if (isSkipped("nsenter", "iptables", "curl", "openssl", "docker-compose")) return;
  await startEngine(scope);
  for (const name of [image, "kv"]) addImage(name, executable);
  const withoutSecret = `podman run --rm --network none ${image} --nodeid 1`;
  await new Shell().fails(withoutSecret, /set KV_SECRET/);
  await lineToTry(scope);
  await newProject(scope);
  const lacking = whyNoHistory(lastRelease);
  if (lacking !== null) return skipped(lacking);
  buildReleased(scope, lastRelease);
  await upgradedProject(scope);
});

test.run();
