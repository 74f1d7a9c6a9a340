/**
 * Reads and checks the configuration of a node. Each setting has three sources; the first one that is
 * present counts:
 *
 *   1. the flag, such as `--data-dir`
 *   2. the environment variable, such as `KV_DATA_DIR`
 *   3. the default
 *
 * A `Setting` remembers its source, so that an error can name it. All settings are checked before the node
 * opens a port or a file. `docs/configuration.md` describes them for users.
 */

import { discardedCluster, followFlags } from "./follow-settings.ts";
import { requireOwnPorts } from "./listen-addresses.ts";
import { logFlags, logSettings, type LogSettings } from "./log-settings.ts";
import { limitsHelp, parseLimits, withHttpLimits, type LimitSettings } from "./limit-settings.ts";
import type { Http1Limits } from "../../server/api/http/http-limits.ts";
import { isIP } from "node:net";
import { join } from "node:path";
import { formatAddress, parseAddress } from "../../server/socket/address.ts";
import type { PlannedMember } from "../../server/replica/members/formation.ts";
import { defaultLimits, flushLimitsOf, type Limits } from "../../server/limits.ts";
import { membersMax } from "../../server/raft/configuration.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import type { SocketAddress } from "../../server/socket/socket.ts";
import { UsageError } from "../process/exit.ts";
import { readSecrets, type SecretSource } from "./secrets.ts";

/** The files that `--tls-cert`, `--tls-key` and `--tls-client-ca` name. */
export interface TlsFiles {
  readonly certificate: string;
  readonly key: string;
  readonly clientCa: string | null;
}

export interface NodeConfig extends LogSettings {
  readonly nodeId: NodeId;
  /** The directory of this node: `DIR/node-N`. */
  readonly directory: string;
  /** The members for the first start. */
  readonly plan: readonly PlannedMember[];
  /** Whether `--cluster` or `KV_CLUSTER` names the members. Otherwise they are the built-in cluster. */
  readonly isPlanGiven: boolean;
  readonly raftListen: SocketAddress;
  readonly httpListen: SocketAddress;
  /** The files for HTTPS. Null serves plain HTTP. */
  readonly tls: TlsFiles | null;
  /** A second HTTP port, without TLS. */
  readonly plainListen: SocketAddress | null;
  /** The cluster that this node follows as a standby, and the maximum bytes in a second. */
  readonly follow: Setting | null;
  readonly followRate: Setting | null;
  /** The id of the cluster whose data this node deletes to follow another one. */
  readonly discard: string | null;
  readonly prompt: boolean;
  /** `--bootstrap`: a majority of the plan may form the cluster. The operator ensures that the others are empty. */
  readonly bootstrap: boolean;
  /** `--open`: requests without a token may do everything. */
  readonly isOpen: boolean;
  readonly secret: SecretSource | null;
  readonly allowedHosts: readonly string[];
  readonly allowedOrigins: readonly string[];
  readonly limits: Limits;
  readonly httpLimits: Http1Limits;
}

export const builtInCluster =
  "1=127.0.0.1:63001/127.0.0.1:8001,2=127.0.0.1:63002/127.0.0.1:8002,3=127.0.0.1:63003/127.0.0.1:8003";

export const defaultDataDir = "kv-data";

/** The total of all queues in `defaultLimits`. */
const defaultMemoryBytes = 4 * defaultLimits.pendingWriteBytesMax;
/** Minimum memory for pending writes and messages: enough for a few writes of maximum size. */
const memoryBytesMin = 32 << 20;

/** Divides the memory among the queues, in the proportion of the defaults. */
function queueLimits(bytes: number): Partial<Limits> {
  const share = (limit: number): number => Math.floor(bytes * (limit / defaultMemoryBytes));
  return {
    pendingWriteBytesMax: share(defaultLimits.pendingWriteBytesMax),
    uncommittedBytesMax: share(defaultLimits.uncommittedBytesMax),
    inflightBytesMax: Math.max(defaultLimits.appendBytesMax, share(defaultLimits.inflightBytesMax)),
  };
}

interface Flag {
  /** The flag as it is typed, with a name for its value. */
  readonly usage: string;
  readonly help: string;
}

/** The flags of a node, by name without dashes. Each flag is also an environment variable `KV_<NAME>`. */
export const nodeFlags = {
  nodeid: { usage: "--nodeid <N>", help: "Id of this node in the cluster (required)" },
  "data-dir": {
    usage: "--data-dir <DIR>",
    help: `Store files in DIR/node-N; delete DIR to start over (default: ${defaultDataDir})`,
  },
  cluster: {
    usage: "--cluster <SPEC>",
    help: "Members as ID=RAFT/HTTP,… for the first start (default: three nodes on 127.0.0.1)",
  },
  http: {
    usage: "--http <ADDR>",
    help: "Listen for HTTP at this address instead of the one in SPEC",
  },
  raft: {
    usage: "--raft <ADDR>",
    help: "Listen for other nodes at this address instead of the one in SPEC",
  },
  ...logFlags,
  "snapshot-entries": {
    usage: "--snapshot-entries <N>",
    help: `Maximum writes kept in the log for nodes that lag behind (default: ${defaultLimits.logEntriesMax})`,
  },
  "snapshot-tail-bytes": {
    usage: "--snapshot-tail-bytes <N>",
    help: `Bytes of the log kept even if the data is small (default: ${defaultLimits.logTailBytesMin})`,
  },
  "snapshot-bytes": {
    usage: "--snapshot-bytes <N>",
    help: `Maximum bytes of the log, or the size of the data if larger (default: ${defaultLimits.logBytesMax})`,
  },
  "memory-bytes": {
    usage: "--memory-bytes <N>",
    help: `Memory for pending writes and messages (default: ${defaultMemoryBytes})`,
  },
  limits: { usage: "--limits <LIST>", help: limitsHelp },
  ...followFlags,
  "secret-file": {
    usage: "--secret-file <FILE>",
    help: "File with the secret that all nodes share; required on a network (or KV_SECRET)",
  },
  "tls-cert": {
    usage: "--tls-cert <FILE>",
    help: "Serve HTTPS with this certificate and its chain (PEM); read again when it changes",
  },
  "tls-key": { usage: "--tls-key <FILE>", help: "Private key of --tls-cert (PEM)" },
  "tls-client-ca": {
    usage: "--tls-client-ca <FILE>",
    help: "Accept only clients with a certificate of this CA (PEM)",
  },
  "plain-http": {
    usage: "--plain-http <ADDR>",
    help: "Listen for HTTP without TLS too; not on loopback: health checks only",
  },
  "allowed-hosts": {
    usage: "--allowed-hosts <LIST>",
    help: "Additional host names by which clients may address this node, separated by commas",
  },
  "allowed-origins": {
    usage: "--allowed-origins <LIST>",
    help: "Web origins whose pages may use the HTTP API, separated by commas",
  },
} as const satisfies Record<string, Flag>;

export type NodeFlag = keyof typeof nodeFlags;

/** The values of the flags. A flag that is not given is undefined. */
export type NodeFlagValues = Partial<Record<NodeFlag, string>>;

const noSettings: LimitSettings = { limits: {}, http: {} };

type Environment = Readonly<Record<string, string | undefined>>;

export function nodeConfig(
  flags: NodeFlagValues,
  options: {
    prompt: boolean;
    bootstrap: boolean;
    isOpen?: boolean;
    environment: Environment;
  },
): NodeConfig {
  const { environment } = options;
  const read = (name: NodeFlag): Setting | null => readSetting(name, flags, environment);
  const cluster = read("cluster");
  const plan = parseCluster(cluster ?? { text: builtInCluster, from: "--cluster" });
  const id = parseNodeId(read("nodeid"), plan);
  const own = plan.find((member) => member.id === id);
  if (!own)
    throw new UsageError(
      `--nodeid ${id} is not in the cluster; use the id of a member, or add it to --cluster`,
    );
  const listen = (name: "raft" | "http"): SocketAddress => {
    const given = read(name);
    return given ? addressOf(given.text, given.from) : addressOf(own[name], "--cluster");
  };
  // After its promotion, a standby is the only member of its cluster.
  const isAlone = cluster === null && read("follow") !== null;
  const alone = [{ id, raft: formatAddress(listen("raft")), http: formatAddress(listen("http")) }];
  const given = read("limits");
  const settings = given === null ? noSettings : parseLimits(given.text, given.from);
  const config: NodeConfig = {
    nodeId: id,
    directory: join(read("data-dir")?.text ?? defaultDataDir, `node-${id}`),
    plan: isAlone ? alone : plan,
    isPlanGiven: cluster !== null,
    raftListen: listen("raft"),
    httpListen: listen("http"),
    ...tlsSettings(read),
    follow: read("follow"),
    followRate: read("follow-rate"),
    discard: discardedCluster(read("discard"), read("follow")),
    prompt: options.prompt,
    bootstrap: options.bootstrap,
    isOpen: options.isOpen ?? false,
    ...logSettings(read),
    secret: readSecrets(read("secret-file"), environment),
    allowedHosts: eachOf(read("allowed-hosts"), parseHostName),
    allowedOrigins: eachOf(read("allowed-origins"), parseOrigin),
    httpLimits: withHttpLimits(settings.http),
    limits: {
      ...defaultLimits,
      ...flushLimitsOf(id),
      logEntriesMax: positive(read("snapshot-entries"), 1, defaultLimits.logEntriesMax),
      logBytesMax: positive(read("snapshot-bytes"), logBytesMin, defaultLimits.logBytesMax),
      logTailBytesMin: positive(read("snapshot-tail-bytes"), 1, defaultLimits.logTailBytesMin),
      ...queueLimits(positive(read("memory-bytes"), memoryBytesMin, defaultMemoryBytes)),
      ...settings.limits,
    },
  };
  requireSecret(config);
  requireOwnPorts(config);
  return config;
}

type Read = (name: NodeFlag) => Setting | null;

function tlsSettings(read: Read): Pick<NodeConfig, "tls" | "plainListen"> {
  const [certificate, key, clientCa] = [read("tls-cert"), read("tls-key"), read("tls-client-ca")];
  const plain = read("plain-http");
  if (certificate !== null && key !== null) {
    return {
      tls: { certificate: certificate.text, key: key.text, clientCa: clientCa?.text ?? null },
      plainListen: plain === null ? null : addressOf(plain.text, plain.from),
    };
  }
  const given = [certificate, key, clientCa, plain].find((setting) => setting !== null);
  if (given === undefined) return { tls: null, plainListen: null };
  const missing = certificate === null ? "--tls-cert" : "--tls-key";
  throw new UsageError(`${given.from} needs ${missing} too`);
}

/** The environment variable of a flag. */
export const variableOf = (flag: string): string => `KV_${flag.replaceAll("-", "_").toUpperCase()}`;

export function readSetting(
  name: NodeFlag,
  flags: NodeFlagValues,
  environment: Environment,
): Setting | null {
  const flag = flags[name];
  const variable = variableOf(name);
  const text = flag ?? environment[variable];
  if (text === undefined) return null;
  const from = flag === undefined ? variable : `--${name}`;
  if (text === "") {
    const { usage } = nodeFlags[name];
    throw new UsageError(`${from} is empty; set a value (${usage}) or remove it`);
  }
  return { text, from };
}

function parseNodeId(given: Setting | null, plan: readonly PlannedMember[]): NodeId {
  const ids = plan.map((member) => member.id).join(", ");
  if (!given) throw new UsageError(`--nodeid is missing; use one of ${ids}`);
  const isId = /^[1-9]\d{0,9}$/.test(given.text);
  const id = nodeId(Number(given.text));
  if (!isId || !plan.some((member) => member.id === id)) {
    throw new UsageError(
      `${given.from} ${given.text} is not a node of the cluster; use one of ${ids}`,
    );
  }
  return id;
}

/** Parses `1=RAFT/HTTP,2=RAFT/HTTP,…`. */
export function parseCluster(given: Setting): PlannedMember[] {
  const { text, from } = given;
  const members = text.split(",").map((part) => {
    const match = /^([1-9]\d{0,9})=([^/]+)\/([^/]+)$/.exec(part);
    const id = Number(match?.[1]);
    if (!match || id >= 2 ** 32) {
      throw new UsageError(
        `${from}: "${part}" is not ID=RAFT_ADDRESS/HTTP_ADDRESS, such as 1=127.0.0.1:63001/127.0.0.1:8001`,
      );
    }
    const raft = formatAddress(addressOf(match[2] ?? "", from));
    const http = formatAddress(addressOf(match[3] ?? "", from));
    return { id: nodeId(id), raft, http };
  });
  if (members.length > membersMax) {
    throw new UsageError(
      `${from} names ${members.length} members; a cluster has at most ${membersMax}`,
    );
  }
  members.sort((a, b) => a.id - b.id);
  requireDistinct(members, from);
  return members;
}

function requireDistinct(members: readonly PlannedMember[], from: string): void {
  const seen = new Set<string>();
  const once = (text: string, what: string): void => {
    if (seen.has(text)) throw new UsageError(`${from}: ${what} is given twice`);
    seen.add(text);
  };
  for (const { id, raft, http } of members) {
    once(`id ${id}`, `node id ${id}`);
    once(raft, `address ${raft}`);
    once(http, `address ${http}`);
  }
}

/** Throws a `UsageError` that names `from` if `text` is not an address. */
export function addressOf(text: string, from: string): SocketAddress {
  const address = parseAddress(text);
  if (address !== null) return address;
  throw new UsageError(`${from}: "${text}" is not HOST:PORT with a port from 1 to 65535`);
}

export const isLoopback = (host: string): boolean =>
  host === "localhost" || host === "::1" || (isIP(host) === 4 && host.startsWith("127."));

/** Whether other machines may reach the data of a cluster over HTTP. */
export const isOnNetwork = (members: readonly { readonly http: string }[]): boolean =>
  members.some(({ http }) => !isLoopback(parseAddress(http)?.host ?? ""));

/** Minimum size of the log: enough for a few writes of maximum size. */
const logBytesMin = 4 << 20;

function positive(given: Setting | null, min: number, fallback: number): number {
  if (!given) return fallback;
  const value = Number(given.text);
  if (/^\d{1,15}$/.test(given.text) && value >= min) return value;
  throw new UsageError(`${given.from} ${given.text} is not a whole number from ${min}`);
}

/** `text` is the value, and `from` the flag or variable that has it. */
export type Setting = { readonly text: string; readonly from: string };

/** Applies `parse` to each part of a list that is separated by commas. */
function eachOf(given: Setting | null, parse: (part: Setting) => string): string[] {
  if (!given) return [];
  return given.text.split(",").map((part) => parse({ text: part.trim(), from: given.from }));
}

/** Returns the name as in a `Host` header: `name`, or `name:port` for one port. */
function parseHostName({ text, from }: Setting): string {
  const isName = /^[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?(:\d{1,5})?$/i.test(text);
  const bracketed = /^\[([0-9a-f:.]+)\](:\d{1,5})?$/i.exec(text);
  if (isName || isIP(bracketed?.[1] ?? "") === 6) return text.toLowerCase();
  if (isIP(text) === 6) return `[${text.toLowerCase()}]`;
  throw new UsageError(`${from}: "${text}" is not a host name, such as kv.example.org`);
}

/** Returns the origin as browsers send it. */
function parseOrigin({ text, from }: Setting): string {
  const scheme = /^([a-z][a-z0-9+.-]*):\/\/[^/?#@\s\\]+$/i.exec(text)?.[1]?.toLowerCase();
  const isWeb = scheme === "http" || scheme === "https";
  if (isWeb && URL.canParse(text)) return new URL(text).origin;
  // The origin of a browser extension, which the URL parser does not support.
  if (scheme !== undefined && !isWeb) return text;
  throw new UsageError(
    `${from}: "${text}" is not a web origin, such as https://app.example.org (no path, no *)`,
  );
}

/** Without a secret, any program that reaches the port could vote. So only loopback addresses are allowed. */
function requireSecret(config: NodeConfig): void {
  if (config.secret) return;
  const own = config.plan.find((member) => member.id === config.nodeId);
  const hosts = [
    config.raftListen.host,
    config.httpListen.host,
    ...(own ? [addressOf(own.raft, "--cluster").host, addressOf(own.http, "--cluster").host] : []),
  ];
  const open = hosts.find((host) => !isLoopback(host));
  if (open === undefined) return;
  throw new UsageError(
    `address ${open} can be reached from other machines; set KV_SECRET or --secret-file on all nodes first`,
  );
}
