/** `--endpoints`, `--keyspace` and `--output`: the flags of the commands that talk to a running cluster. */

import { keyspaceNameProblem, nameOfDefault } from "../../client/keyspaces/keyspace-name.ts";
import { modes, type Mode } from "../../server/store/format/mode.ts";
import { formatAddress } from "../../server/socket/address.ts";
import { clientCertificates } from "../outbound/certificates.ts";
import { UsageError } from "../process/exit.ts";
import { certificateFlags } from "./client-certificates.ts";
import { tokenFlags } from "./client-token.ts";
import { builtInCluster, parseCluster } from "./cluster-plan.ts";
import { addressOf } from "./flag-parsers.ts";

/** How a command reaches the nodes. */
export const connectionFlags = {
  endpoints: {
    value: "LIST",
    help: "HTTP addresses of the nodes, separated by commas (or KV_ENDPOINTS)",
  },
  ...certificateFlags,
  ...tokenFlags,
} as const;

export const clientFlags = {
  ...connectionFlags,
  output: {
    short: "o",
    value: "FORMAT",
    help: "Output format: text, json or table (default: text)",
  },
} as const;

/** For commands about data. Commands about the cluster do not have it, and so ignore its variable. */
export const keyspaceFlags = {
  keyspace: { value: "NAME", help: "Use this keyspace instead of default (or KV_KEYSPACE)" },
} as const;

/** Where the data of a command is. */
export interface DataTarget {
  readonly endpoints: readonly string[];
  readonly keyspace: string;
}

export const dataTargetOf = (flags: {
  readonly endpoints?: string;
  readonly keyspace?: string;
}): DataTarget => ({
  endpoints: endpointsOf(flags.endpoints),
  keyspace: keyspaceOf(flags.keyspace),
});

export const outerKeyspaceVariable = "KV_OUTER_KEYSPACE";
export const outerEndpointsVariable = "KV_OUTER_ENDPOINTS";

/**
 * The variables for a program that runs while kv holds a lock or a job at `target`. A command of kv in that program may mean
 * the target or the default, so it has to say which.
 */
export function outerVariables({ endpoints, keyspace }: DataTarget): NodeJS.ProcessEnv {
  const builtIn = parseEndpoints(undefined, "");
  const isBuiltIn = endpoints.some((url) =>
    builtIn.includes(url.replace("//localhost:", "//127.0.0.1:")),
  );
  return {
    ...(keyspace !== nameOfDefault && { [outerKeyspaceVariable]: keyspace }),
    ...(!isBuiltIn && { [outerEndpointsVariable]: endpoints.join() }),
  };
}

function rejectUnderOuter(variable: string, advice: (outer: string) => string): void {
  const outer = process.env[variable];
  if (outer) throw new UsageError(`this command runs under a lock or a job ${advice(outer)}`);
}

/** The keyspace of the flag, else of `KV_KEYSPACE`, else `default`. */
export function keyspaceOf(flag: string | undefined): string {
  // An empty name is an error, because `--keyspace "$UNSET"` must not write into `default`.
  const name = flag ?? process.env["KV_KEYSPACE"] ?? defaultKeyspace();
  const problem = keyspaceNameProblem(name);
  if (problem === null) return name;
  throw new UsageError(`${flag === undefined ? "KV_KEYSPACE" : "--keyspace"}: ${problem}`);
}

function defaultKeyspace(): string {
  rejectUnderOuter(
    outerKeyspaceVariable,
    (name) => `in another keyspace; add --keyspace ${name}, or --keyspace ${nameOfDefault}`,
  );
  return nameOfDefault;
}

/** The endpoints of the flag, else of `KV_ENDPOINTS`, else of the built-in cluster. */
export function endpointsOf(flag: string | undefined): string[] {
  if (flag !== undefined) return parseEndpoints(flag, "--endpoints");
  const text = process.env["KV_ENDPOINTS"];
  if (text === undefined) {
    rejectUnderOuter(
      outerEndpointsVariable,
      (list) => `at other endpoints; add --endpoints ${list}, or set KV_ENDPOINTS`,
    );
  }
  return parseEndpoints(text, "KV_ENDPOINTS");
}

/** A program that embeds a standby has no flags, and reads the variable only before a request over HTTPS. */
const hasCa = (): boolean => !!process.env["KV_CA_FILE"] || clientCertificates().ca !== undefined;

/**
 * Parses a list of `HOST:PORT`, `http://HOST[:PORT]` or `https://HOST[:PORT]`. Returns URLs with a port and no path. With a
 * CA, `HOST:PORT` means HTTPS, so that a forgotten scheme sends no token in the clear.
 */
export function parseEndpoints(text: string | undefined, from: string): string[] {
  if (text === undefined) {
    const plan = parseCluster({ text: builtInCluster, from: "--cluster" });
    return plan.map(({ http }) => `http://${http}`);
  }
  // Messages end up in logs, and these parts may be secret.
  if (/[@?]/.test(text)) {
    const detail = "an address has no user, password or query; pass a token in KV_TOKEN";
    throw new UsageError(`${from}: ${detail}`);
  }
  if (text.includes("/keyspaces/")) {
    throw new UsageError(`${from}: an address has no path; name the keyspace with --keyspace`);
  }
  const usual = hasCa() ? "https" : "http";
  return text.split(",").map((part) => {
    const [, scheme = usual, inUrl] = /^(https?):\/\/([^/]*)\/?$/.exec(part.trim()) ?? [];
    const isPortless = inUrl !== undefined && /^(?:[\w.-]+|\[.*\])$/.test(inUrl);
    const defaultPort = isPortless ? `:${scheme === "https" ? 443 : 80}` : "";
    const { host, port } = addressOf((inUrl ?? part.trim()) + defaultPort, from);
    const url = `${scheme}://${formatAddress({ host, port })}`;
    // Only the URL parser knows all rules for host names.
    if (URL.canParse(url) && new URL(url).pathname === "/" && !/[#%\\]/.test(host)) return url;
    throw new UsageError(`${from}: "${part}" is not HOST:PORT or https://HOST:PORT`);
  });
}

export function parseMode(output = "text"): Mode {
  const mode = modes.find((each) => each === output);
  if (mode === undefined) {
    throw new UsageError(`--output "${output}" is not one of ${modes.join(", ")}`);
  }
  return mode;
}
