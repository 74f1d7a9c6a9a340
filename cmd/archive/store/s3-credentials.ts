/**
 * Credentials from the providers of AWS: a profile, a command, a web identity, or the role of a container or machine.
 * The providers read `process.env`, and renew credentials before they expire.
 */

import type { Agent } from "node:http";
import { defaultProvider } from "@aws-sdk/credential-provider-node";
import { getProfileName, loadSharedConfigFiles, parseKnownFiles } from "@smithy/core/config";
import type { Environment } from "../../../node/config/flag.ts";
import { UsageError } from "../../../node/process/exit.ts";
import type { S3Credentials } from "./s3-access.ts";
import { StoreOutage } from "./s3-failures.ts";
import { noCredentialsAdvice, type S3Keys } from "./s3-settings.ts";

export interface Profile {
  readonly name: string;
  /** Empty if the files have no default profile. */
  readonly settings: Environment;
}

interface ProviderOptions {
  readonly location: string;
  readonly profile: Profile;
  readonly region: string;
  /** For the requests to STS and SSO. */
  readonly httpsAgent: () => Agent;
  readonly warn: (text: string) => void;
}

/** The providers set no time limit for a `credential_process`. */
const providerMsMax = 60_000;
const silenceMs = 10_000;

/** The lines of the providers can repeat the output of a command, and so a secret. */
const logger = { debug() {}, info() {}, warn() {}, error() {} };

export async function readProfile(): Promise<Profile> {
  const name = getProfileName({});
  const sections = await parseKnownFiles({ ignoreCache: true });
  const own = Object.hasOwn(sections, name) ? sections[name] : undefined;
  // The providers would go on to the role of the machine, which the user has not chosen.
  if (own === undefined && name !== "default") {
    throw new UsageError(
      "AWS_PROFILE names no profile of ~/.aws/config or ~/.aws/credentials; correct it, or name the files in AWS_CONFIG_FILE and AWS_SHARED_CREDENTIALS_FILE",
    );
  }
  return { name, settings: { ...own, ...sections[`services.${own?.["services"]}`] } };
}

/** The first source that the user has set up, in the order of the providers. Null if only the role of the machine is left. */
function chosenSource({ name, settings }: Profile): string | null {
  const credentialSetting = /^(?:aws_access_key_id|credential_|role_arn|sso_|login_session)/;
  if (Object.keys(settings).some((each) => credentialSetting.test(each)))
    return `the profile ${name}`;
  if (isSet("AWS_WEB_IDENTITY_TOKEN_FILE")) return "the web identity";
  return containerRole();
}

const isSet = (variable: string): boolean => Boolean(process.env[variable]);
const machineRole = "the role of this machine";

/** The providers note in `$source` which of them have made the keys. */
type ProvidedKeys = S3Keys & { readonly $source?: object | undefined };

function sourceOf({ $source = {} }: ProvidedKeys, { name }: Profile): string {
  const providers = Object.keys($source).join();
  if (/PROFILE|PROCESS|SSO|LOGIN/.test(providers)) return `the profile ${name}`;
  return providers.includes("WEB_ID") ? "the web identity" : (containerRole() ?? machineRole);
}

function containerRole(): string | null {
  const ofContainer = ["FULL", "RELATIVE"].map((kind) => `AWS_CONTAINER_CREDENTIALS_${kind}_URI`);
  return ofContainer.some(isSet) ? "the role of the container" : null;
}

/** The advice if no source has credentials. It names the files in which the profile has other settings. */
async function adviceFor({ name, settings }: Profile): Promise<string> {
  const { credentialsFile, configFile } = await loadSharedConfigFiles({ ignoreCache: true });
  const files = [
    [credentialsFile, process.env["AWS_SHARED_CREDENTIALS_FILE"] || "~/.aws/credentials"],
    [configFile, process.env["AWS_CONFIG_FILE"] || "~/.aws/config"],
  ] as const;
  const paths = files.filter(([profiles]) => Object.hasOwn(profiles, name)).map(([, path]) => path);
  if (paths.length === 0) return noCredentialsAdvice;
  const hasCapitals = Object.keys(settings).some((each) => /^aws_access_key_id$/i.test(each));
  const remedy = hasCapitals
    ? "write the names of its settings in lower case"
    : `add it, ${noCredentialsAdvice}`;
  return `the profile ${name} in ${paths.join(" and ")} has no aws_access_key_id; ${remedy}`;
}

export class ProvidedCredentials implements S3Credentials {
  source: string;
  readonly #chosen: string;
  readonly #options: ProviderOptions;
  #provider: () => Promise<S3Keys>;
  #renewal: Promise<void> | null = null;
  /** The user has set up a source, or the machine has shown that it has a role. */
  #hasSource: boolean;

  constructor(options: ProviderOptions) {
    const chosen = chosenSource(options.profile);
    this.#chosen = chosen ?? machineRole;
    this.source = this.#chosen;
    this.#hasSource = chosen !== null;
    this.#options = options;
    // The packages are a part of kv, so their notice about future versions of Node.js does not concern the user.
    process.env["AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED"] ??= "true";
    this.#provider = this.#newProvider();
  }

  async current(): Promise<S3Keys> {
    const provider = this.#provider;
    try {
      const keys = await keysFrom(provider);
      this.#hasSource = true;
      this.#noteSource(keys);
      return keys;
    } catch (error) {
      // A provider remembers a failure, and waits for ever for a command that hangs.
      if (provider === this.#provider) this.#provider = this.#newProvider();
      if (!this.#hasSource)
        throw new UsageError(`S3 needs credentials; ${await adviceFor(this.#options.profile)}`);
      throw new StoreOutage(
        `${this.#options.location}: ${this.#chosen} gives no credentials${reasonOf(error)}; check it with aws sts get-caller-identity`,
      );
    }
  }

  /** After a source has failed, the providers silently continue with the next one. */
  #noteSource(keys: ProvidedKeys): void {
    const { location, profile, warn } = this.#options;
    const source = sourceOf(keys, profile);
    if (source !== this.source && source !== this.#chosen) {
      const lacksRole = this.#chosen === "the web identity" && !isSet("AWS_ROLE_ARN");
      const advice = lacksRole ? "set AWS_ROLE_ARN" : "check it with aws sts get-caller-identity";
      warn(
        `${location}: kv signs with ${source}, because ${this.#chosen} gives no credentials; ${advice}`,
      );
    }
    this.source = source;
  }

  async renew(rejected: S3Keys): Promise<boolean> {
    const hasOthers = async () => !isSame(await this.current(), rejected);
    if (await hasOthers()) return true;
    await (this.#renewal ??= this.#replaceProvider().finally(() => (this.#renewal = null)));
    return hasOthers();
  }

  async #replaceProvider(): Promise<void> {
    const provider = this.#newProvider();
    try {
      await keysFrom(provider);
      this.#provider = provider;
    } catch {
      // The old keys stay, because the store may reject them only for some requests.
    }
  }

  #newProvider(): () => Promise<S3Keys> {
    const { httpsAgent, region } = this.#options;
    const requestHandler = {
      httpsAgent: httpsAgent(),
      connectionTimeout: silenceMs,
      socketTimeout: silenceMs,
    };
    return defaultProvider({
      ignoreCache: true,
      logger,
      clientConfig: { requestHandler },
      // The region is only a default here, because SSO has a region of its own.
      parentClientConfig: { region },
    });
  }
}

async function keysFrom(provider: () => Promise<ProvidedKeys>): Promise<ProvidedKeys> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => late.reject(new DOMException("", "TimeoutError")), providerMsMax);
  const keys = await Promise.race([provider(), late.promise]).finally(() => clearTimeout(timer));
  const { accessKeyId, secretAccessKey, sessionToken, $source } = keys;
  // The error of a header with another character would repeat its value.
  if (!/^[ -~]+$/.test(accessKeyId + (sessionToken ?? "")))
    throw new DOMException("", "InvalidCharacterError");
  return { accessKeyId, secretAccessKey, sessionToken, $source };
}

const isSame = (a: S3Keys, b: S3Keys): boolean =>
  a.accessKeyId === b.accessKeyId &&
  a.secretAccessKey === b.secretAccessKey &&
  a.sessionToken === b.sessionToken;

/** Only the code of the error, because its text can repeat a secret. */
function reasonOf(error: unknown): string {
  const { code, name } = error as { code?: unknown; name?: unknown };
  const reason = typeof code === "string" ? code : String(name);
  return /^(?!(?:CredentialsProvider)?Error$)[\w.]{1,64}$/.test(reason) ? ` (${reason})` : "";
}
