/** Each source of credentials, with the providers of AWS and servers on loopback. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readProfile } from "../../../cmd/archive/store/s3-credentials.ts";
import { placeWithProfile, s3SettingsOf } from "../../../cmd/archive/store/s3-settings.ts";
import { S3Store } from "../../../cmd/archive/store/s3-store.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { withoutAws } from "../../harness/aws-environment.ts";
import { assumedRole, error, instantClock, signerOf, startMock } from "./s3-mock.ts";

/** One server is S3, and another one is every service that gives out credentials. */
async function sceneOf(scope: Scope) {
  const directory = scope.temporaryDirectory();
  const state = { expired: "", id: "first", lifeMs: 3_600_000 };
  const s3 = await startMock(scope, (request) =>
    signerOf(request).startsWith(`${state.expired} `) ? error(400, "ExpiredToken") : [200, ""],
  );
  const service = await startMock(scope, ({ body, url = "" }) => {
    const action = new URLSearchParams(body.toString()).get("Action");
    if (action !== null)
      return state.id === ""
        ? [403, `<ErrorResponse>${String(error(403, "AccessDenied")[1])}</ErrorResponse>`]
        : assumedRole(action, state.id);
    if (/\/(?:token|security-credentials\/)$/.test(url)) return [200, "name"];
    const Expiration = new Date(Date.now() + state.lifeMs).toISOString();
    const keys = { AccessKeyId: state.id, SecretAccessKey: "hidden-key", Token: "hidden-token" };
    return [200, JSON.stringify({ ...keys, Expiration })];
  });
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const lines: string[] = [];
  const say = (text: string): void => void lines.push(text);
  const before = process.env;
  scope.onEnd(() => void (process.env = before));
  const open = (variables: Record<string, string>) => {
    process.env = {
      ...withoutAws(before),
      HOME: directory,
      AWS_ENDPOINT_URL: service.url,
      AWS_ENDPOINT_URL_S3: s3.url,
      AWS_EC2_METADATA_SERVICE_ENDPOINT: service.url,
      ...variables,
    };
    const store = new S3Store(s3SettingsOf("s3://bucket", process.env), {
      clock: instantClock(),
      say,
    });
    /** Resolves to the key and the region that the store has accepted, or to the error. */
    return () => store.read("a").then(() => signerOf(s3.requests.at(-1)), String);
  };
  return { file, lines, open, s3, service, state };
}

type Scene = Awaited<ReturnType<typeof sceneOf>>;

const keysIn = (section: string, id: string) =>
  `[${section}]\naws_access_key_id=${id}\naws_secret_access_key=hidden-key\n`;

const webIdentity = ({ file }: Scene) => ({
  AWS_WEB_IDENTITY_TOKEN_FILE: file("token", "hidden-token"),
  AWS_ROLE_ARN: "arn:aws:iam::1:role/r",
});

/** Each function sets up its source with the keys of `state.id`. */
const sources: Record<string, (scene: Scene) => Record<string, string>> = {
  "a file": ({ file, state }) => ({
    AWS_SHARED_CREDENTIALS_FILE: file("credentials", keysIn("default", state.id)),
  }),
  "a command": ({ file, state }) => {
    const keys = { Version: 1, AccessKeyId: state.id, SecretAccessKey: "hidden-key" };
    const command = `cat ${file("keys", JSON.stringify(keys))}`;
    const config = file("config", `[profile backup]\ncredential_process=${command}`);
    return { AWS_CONFIG_FILE: config, AWS_PROFILE: "backup" };
  },
  "the role of a profile": ({ file }) => ({
    AWS_CONFIG_FILE: file(
      "config",
      `${keysIn("profile own", "own")}[default]\nrole_arn=arn:aws:iam::1:role/r\nsource_profile=own`,
    ),
  }),
  "a web identity": webIdentity,
  "a container": ({ service }) => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${service.url}/role` }),
  "a machine": () => ({ AWS_EC2_METADATA_DISABLED: "false" }),
};

for (const [name, setUp] of Object.entries(sources)) {
  scenario(`expired credentials are replaced without a restart: ${name}`, async (scope) => {
    const scene = await sceneOf(scope);
    const read = scene.open(setUp(scene));
    assert.is(await read(), "first us-east-1");
    scene.state.expired = "first";
    assert.match(await read(), /^(?!.*hidden)StoreError.* ExpiredToken; renew the credentials of/);
    scene.state.id = "second";
    setUp(scene);
    assert.is(await read(), "second us-east-1");
  });
}

scenario("credentials are kept while they last, and renewed before they expire", async (scope) => {
  const scene = await sceneOf(scope);
  const variables = { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${scene.service.url}/role` };
  const lasting = scene.open(variables);
  await Promise.all([lasting(), lasting()]).then(lasting);
  assert.is(scene.service.requests.length, 1);
  scene.state.lifeMs = 30_000;
  const read = scene.open(variables);
  assert.is(await read(), "first us-east-1");
  scene.state.id = "second";
  await until("new keys are used", 20_000, async () => (await read()) === "second us-east-1");
});

scenario("a profile has the region and the server, unless variables have keys", async (scope) => {
  const { file, open, s3 } = await sceneOf(scope);
  const config = `${keysIn("default", "file")}region=eu-west-1\nendpoint_url=${s3.url}/own`;
  const AWS_CONFIG_FILE = file("config", config);
  const keys = { AWS_ACCESS_KEY_ID: "variable", AWS_SECRET_ACCESS_KEY: "hidden-key" };
  assert.is(
    await open({ AWS_CONFIG_FILE, AWS_PROFILE: "default", ...keys })(),
    "variable us-east-1",
  );
  assert.is(await open({ AWS_CONFIG_FILE })(), "file eu-west-1");
  const { place } = s3SettingsOf("s3://bucket", {});
  assert.is(placeWithProfile(place, (await readProfile()).settings).endpoint, `${s3.url}/own`);
});

scenario("missing credentials and a wrong profile are errors of usage", async (scope) => {
  const { open, s3, service } = await sceneOf(scope);
  assert.match(await open({})(), /^UsageError: S3 needs credentials; set AWS_ACCESS_KEY_ID and/);
  const withRole = { AWS_EC2_METADATA_DISABLED: "false" };
  assert.match(
    await open({ ...withRole, AWS_PROFILE: "typo" })(),
    /^UsageError: AWS_PROFILE names/,
  );
  assert.throws(() => open({ ...withRole, AWS_ACCESS_KEY_ID: "id" }), /AWS_SECRET_ACCESS_KEY/);
  assert.equal([s3.requests.length, service.requests.length], [0, 0]);
});

scenario("a profile without keys is named with its file", async (scope) => {
  const { file, open } = await sceneOf(scope);
  const path = file(
    "keys",
    "[default]\nAWS_ACCESS_KEY_ID = hidden\nAWS_SECRET_ACCESS_KEY = hidden",
  );
  for (const variable of ["AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE"]) {
    const message = await open({ [variable]: path })();
    assert.match(message, `the profile default in ${path} has no aws_access_key_id`);
    assert.match(message, /^(?!.*hidden)UsageError: .*in lower case/);
  }
});

scenario("a source that fails is named without its output, and is asked again", async (scope) => {
  const scene = await sceneOf(scope);
  const config = scene.file("config", "[default]\ncredential_process=echo hidden >&2 && false");
  assert.match(
    await scene.open({ AWS_CONFIG_FILE: config })(),
    /^(?!.*hidden)StoreError.* the profile default gives no credentials; /,
  );
  scene.state.id = "";
  const read = scene.open(webIdentity(scene));
  assert.match(await read(), "the web identity gives no credentials (AccessDenied); ");
  scene.state.id = "later";
  assert.is(await read(), "later us-east-1");
});

scenario("a warning names the source that signs in place of the chosen one", async (scope) => {
  const scene = await sceneOf(scope);
  const { file, lines, open, service } = scene;
  for (const setUp of Object.values(sources)) await open(setUp(scene))();
  assert.equal(lines, []);
  const config = file("config", "[profile backup]\ncredential_process=false");
  for (const [chosen, variables] of Object.entries({
    "the profile backup": { AWS_CONFIG_FILE: config, AWS_PROFILE: "backup" },
    "the web identity": { AWS_WEB_IDENTITY_TOKEN_FILE: file("token", "hidden-token") },
  })) {
    const read = open({ ...variables, AWS_CONTAINER_CREDENTIALS_FULL_URI: `${service.url}/role` });
    assert.match(await read(), /^first /);
    await read();
    assert.is(lines.length, 1);
    assert.match(String(lines.pop()), `with the role of the container, because ${chosen} gives no`);
  }
});

test.run();
