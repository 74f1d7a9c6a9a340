/** The units of `deploy` under the real systemd, with the commands of the manual. A tmpfs stands for a disk. */

import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../../harness/skipped.ts";
import { root } from "../executable.ts";
import { stepsWith as stepsOfPage } from "../manual-steps.ts";
import { scopedTest } from "../scope.ts";
import { bootMachine, whyNoSystemd, type Machine } from "./systemd-machine.ts";

const release = "27f6b16c";
const plain = { KV_ENDPOINTS: "127.0.0.1:8001" };
const secure = { KV_ENDPOINTS: "https://127.0.0.1:8001", KV_CA_FILE: "/etc/kv-tls/ca.pem" };
const asAdmin = "export KV_TOKEN_FILE=ops\n";
const createAdmin = "kv token create ops --admin --secret-file /etc/kv-secret --out ops";
const mountDisk = (path: string): string =>
  `mkdir ${path}; mount -t tmpfs -o mode=755 disk ${path}; mkdir -m 700 ${path}/lost+found`;

const stepsWith = (text: string): string => stepsOfPage(text, "docs/operate/deployment.md");
const quickStart = (text: string): string => stepsOfPage(text, "docs/start/quick-start.md");

function machineTest(
  name: string,
  check: (machine: Machine) => Promise<void>,
  variables: Record<string, string> = secure,
): void {
  scopedTest(name, async (scope) => {
    const lacking = whyNoSystemd();
    if (lacking !== null) return skipped(lacking);
    const old = spawnSync("git", ["archive", "--format=tgz", `${release}:deploy`], { cwd: root });
    if (old.status !== 0) return skipped(`the history here does not go back to ${release}`);
    const machine = await bootMachine(scope, variables);
    await machine.run(`
      mkdir old; echo ${old.stdout.toString("base64")} | base64 -d | tar -xz -C old
      ${quickStart("kv secret")}`);
    await check(machine);
  });
}

const oneOnLoopback = "sed -i '/^KV_CLUSTER/ { s/,.*//; s/10.0.0.1/127.0.0.1/g }'";
const addAddresses = "for id in 1 2 3; do ip address add 10.0.0.$id dev lo; done";

async function install({ run, retry }: Machine): Promise<void> {
  await run(
    `${oneOnLoopback} deploy/kv.env; ${quickStart("kv cert").replace("10.0.0.1", "127.0.0.1")}`,
  );
  await run(stepsWith("cp deploy/kv.service"));
  await retry("kv put k first");
}

async function installOld({ run, retry }: Machine, unit: string): Promise<void> {
  await run(
    `cp old/*.service /etc/systemd/system; cp old/kv.env /etc; ${oneOnLoopback} /etc/kv.env; systemctl start ${unit}`,
  );
  await retry("kv put k first");
}

const changeUnits = (from: string, unit: string): string =>
  `cp ${from}/*.service /etc/systemd/system; systemctl daemon-reload; systemctl restart ${unit}`;

async function assertServes({ run, retry }: Machine): Promise<void> {
  await retry("kv put other value");
  assert.is(await run("kv get k"), "first");
}

/** Writes a key, and waits until a restore of the archive has its revision. */
async function assertArchives({ run, retry }: Machine, location: string): Promise<void> {
  const { revision } = JSON.parse(await run(`${asAdmin}kv put k next -o json`)) as {
    revision: number;
  };
  await retry(
    `rm -rf new; kv restore ${location} --revision ${revision} --keep-tokens --data-dir new`,
  );
}

for (const [unit, disk] of [
  ["kv", null],
  ["kv@1", "/var/lib/private/kv"],
] as const) {
  machineTest(
    `${unit} finds the data of its old unit on ${disk ?? "the root disk"}`,
    async (machine) => {
      if (disk !== null) await machine.run(mountDisk(disk));
      await installOld(machine, unit);
      const addUser = `systemctl stop ${unit}; useradd --system --user-group kv; systemctl start ${unit}`;
      for (const change of [changeUnits("deploy", unit), addUser, changeUnits("old", unit)]) {
        await machine.run(change);
        await assertServes(machine);
      }
    },
    plain,
  );
}

machineTest("a node keeps its data on a disk at /var/lib/kv", async (machine) => {
  await machine.run(mountDisk("/var/lib/kv"));
  await install(machine);
  assert.is(await machine.run("findmnt -no SOURCE -T /var/lib/kv/node-1"), "disk");
  assert.is(await machine.run("stat -c '%U %a' /var/lib/kv"), "kv 700");
});

/** Follows the quick start from its first token on. */
async function assertClosedWithHttps({ run, retry }: Machine): Promise<void> {
  const curl =
    "curl --silent --output /dev/null --write-out '%{http_code}' --cacert /etc/kv-tls/ca.pem";
  for (const id of [1, 2, 3]) {
    await retry(`${curl} --fail https://10.0.0.${id}:8001/memberz`);
    assert.is(await run(`${curl} https://10.0.0.${id}:8001/v1/kv/greeting`), "401");
  }
  const output = await run(
    `export HOME=/root; ${quickStart("kv token")}${quickStart("kv health")}`,
  );
  assert.match(output, /hello$/);
}

machineTest(
  "the quick start gives a closed cluster with HTTPS",
  async (machine) => {
    await machine.run(`${addAddresses}; ${quickStart("kv cert")}`);
    for (const id of [1, 2, 3]) {
      await machine.run(
        quickStart("KV_CLUSTER").replace(
          /--nodeid 1(.*)/,
          `--nodeid ${id}$1 --no-repl >> /log 2>&1 &`,
        ),
      );
    }
    await assertClosedWithHttps(machine);
  },
  {},
);

machineTest(
  "the units give a closed cluster with HTTPS",
  async (machine) => {
    await machine.run(`${addAddresses}; ${quickStart("kv cert")}${stepsWith("cp deploy/kv.service")}
    cp deploy/kv@.service /etc/systemd/system; systemctl start kv@2 kv@3`);
    await assertClosedWithHttps(machine);
  },
  {},
);

machineTest("a node renews its certificate without a restart", async (machine) => {
  await install(machine);
  await machine.run(`
    kv cert ca --out next; kv cert node --ca next --host 127.0.0.1 --out tls
    ${stepsWith("install -D")}systemctl kill -s HUP kv`);
  await machine.retry("kv get k --ca-file next/ca.pem");
  assert.is(await machine.run("systemctl show --value -p NRestarts kv"), "0");
});

machineTest(
  "the steps of a restore bring back the backup, and keep the old data",
  async (machine) => {
    await install(machine);
    await machine.run("kv backup monday.sqlite; kv put k second");
    await machine.run(`. /etc/kv.env; ${stepsWith("kv restore")}systemctl stop kv`);
    await machine.run(stepsWith("cp -R new/"));
    await assertServes(machine);
    await machine.run("kv check --data-dir /var/lib/kv/old-*");
  },
);

machineTest("the archiver fills a directory, and reloads its token", async (machine) => {
  const location = "/srv/kv-archive/prod";
  await install(machine);
  await machine.run(`${createAdmin}; ${asAdmin}${stepsWith("cp deploy/kv-archive.service")}`);
  await machine.retry(`kv restore ${location} --keep-tokens --data-dir new`);
  const whoami = await machine.run("kv token whoami --token-file /etc/kv-archive-token -o json");
  await machine.run(`${asAdmin}
    kv token create archiver --backup --out next
    install -o kv-archive -m 600 next /etc/kv-archive-token
    kv token revoke ${(JSON.parse(whoami) as { id: string }).id}
    # The restart ends the connections of the old token.
    systemctl restart kv`);
  await machine.retry(`${asAdmin}kv get k`);
  await assertArchives(machine, location);
  assert.is(await machine.run("systemctl show --value -p NRestarts kv-archive"), "0");
});

machineTest("the unit passes the key of an encrypted archive", async (machine) => {
  const location = "/srv/kv-archive/prod";
  await install(machine);
  const steps = stepsWith("cp deploy/kv-archive.service").replace(/^systemctl enable.*/m, "");
  await machine.run(
    `${createAdmin}; ${asAdmin}${steps}${stepsWith("--archive-key")}systemctl start kv-archive`,
  );
  const withKey = `${location} --key-file /etc/kv-archive.key`;
  await machine.retry(`kv restore ${withKey} --keep-tokens --data-dir new`);
  await assertArchives(machine, withKey);
});

machineTest(
  "the archiver keeps the directory and the KV_TOKEN of its old unit",
  async (machine) => {
    // The old unit can write only to the directory of its spool.
    const location = "/var/lib/kv-archive/store";
    await installOld(machine, "kv");
    await machine.run(`${createAdmin}
    printf '%s\\n' ARCHIVE=${location} KV_ENDPOINTS=$KV_ENDPOINTS KV_TOKEN=$(cat ops) > /etc/kv-archive.env
    systemctl start kv-archive`);
    await machine.retry(`kv restore ${location} --keep-tokens --data-dir new`);
    await machine.run(changeUnits("deploy", "kv-archive"));
    await assertArchives(machine, location);
  },
  plain,
);

test.run();
