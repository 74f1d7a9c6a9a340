/**
 * The flags of a node. Each is declared once, and these follow from the declaration of `data-dir`, for example:
 *
 *   the flag `--data-dir`, its help and its completion
 *   the environment variable `KV_DATA_DIR`
 *   the option `dataDir` of `startNode`, whose public type and description are in `node/options.ts`
 *
 * `docs/reference/configuration.md` describes the flags for users.
 */

import { defaultLimits, type Limits } from "../../server/limits.ts";
import { versionAdvice } from "../../server/replica/members/version-advice.ts";
import { heldReleases, type HeldRelease } from "../../server/state/features/known-features.ts";
import { UsageError } from "../process/exit.ts";
import { builtInCluster, parseCluster } from "./cluster-plan.ts";
import {
  listOf,
  oneOf,
  parseHostName,
  parseExitCode,
  parseListen,
  parseOrigin,
  parseSubnet,
  parseZone,
  wholeNumber,
} from "./flag-parsers.ts";
import type { FlagDeclaration, FlagValues, Setting } from "./flag.ts";
import { parseClusterId, parseFollowedKeyspaces } from "./follow-settings.ts";
import { defaultMemoryBytes, parseLimits, parseHistory } from "./limit-settings.ts";

function parseHold(setting: Setting): HeldRelease {
  const { text, from } = setting;
  if (!/^1\.[1-4]\.0$/.test(text)) return oneOf(heldReleases)(setting);
  throw new UsageError(
    `${from} ${text} is too old for this version: ${versionAdvice({ isHeld: true })}`,
  );
}

export interface NodeFlagDeclaration extends FlagDeclaration {
  /** Throws a `UsageError` if the value is wrong. Without a parser, the value is the `Setting`. */
  readonly parse?: (given: Setting) => unknown;
  /** An empty variable counts as unset. Every new flag needs this, because the last release starts with such a variable. */
  readonly ignoresEmptyVariable?: true;
  /** Another flag that must be given with this one. */
  readonly needs?: string;
  /** The field of `NodeConfig` that gets the value. `nodeConfig` combines flags without a field or a limit. */
  readonly field?: string;
  /** The limit that gets the value. */
  readonly limit?: keyof Limits;
  /**
   * The name of the option in `startNode`. Default: the name of the flag in camel case. Null means that `startNode` has no
   * such option.
   */
  readonly option?: string | null;
  /** The flag is for one node, so `kv cluster` does not have it. It passes all other flags to its nodes. */
  readonly isPerNode?: true;
}

/** Minimum size of the log: enough for a few writes of maximum size. */
const logBytesMin = 4 << 20;
/** Minimum memory for pending writes and messages: enough for a few writes of maximum size. */
const memoryBytesMin = 32 << 20;

export const nodeFlags = {
  nodeid: {
    value: "N",
    help: "Id of this node in the cluster (required)",
    option: "id",
    isPerNode: true,
  },
  http: {
    value: "ADDR",
    help: "Listen for HTTP at this address instead of the one in SPEC",
    parse: parseListen,
    isPerNode: true,
  },
  raft: {
    value: "ADDR",
    help: "Listen for other nodes at this address instead of the one in SPEC",
    parse: parseListen,
    isPerNode: true,
  },
  "data-dir": {
    value: "DIR",
    help: "Store files in DIR/node-N; to start over, stop all nodes first, then delete DIR",
    default: "kv-data",
  },
  cluster: {
    value: "SPEC",
    help: "Members as ID=RAFT/HTTP,… for the first start",
    default: builtInCluster,
    defaultName: "three nodes on 127.0.0.1",
    parse: parseCluster,
  },
  "unsafe-disk": {
    help: "Start on a disk where a power loss can lose acknowledged writes (or KV_UNSAFE_DISK=1)",
    field: "allowsUnsafeDisk",
  },
  zone: {
    value: "NAME",
    help: "Zone of this node, such as its rack; the replicas of a keyspace are spread over zones",
    parse: parseZone,
    ignoresEmptyVariable: true,
    field: "zone",
    isPerNode: true,
  },
  "features-of": {
    value: "VERSION",
    help: "Use only the features and formats of this release, such as 2.0.0, so that an upgrade can be undone",
    parse: parseHold,
    ignoresEmptyVariable: true,
    field: "featuresOf",
  },
  "log-level": {
    value: "LEVEL",
    help: "Log level: debug, info, warn or error",
    default: "info",
    parse: oneOf(["debug", "info", "warn", "error"]),
    field: "logLevel",
  },
  "log-format": {
    value: "FORMAT",
    help: "Log format: text or json",
    default: "text",
    parse: oneOf(["text", "json"]),
    field: "logFormat",
  },
  audit: {
    value: "SCOPE",
    help: "Changes that are logged: admin or all, which adds changes of keys",
    default: "admin",
    parse: oneOf(["admin", "all"]),
    field: "audit",
  },
  "snapshot-entries": {
    value: "N",
    help: "Maximum writes kept in the log for nodes that lag behind",
    default: defaultLimits.logEntriesMax,
    parse: wholeNumber(1),
    limit: "logEntriesMax",
  },
  "snapshot-tail-bytes": {
    value: "N",
    help: "Bytes of the log kept even if the data is small",
    default: defaultLimits.logTailBytesMin,
    parse: wholeNumber(1),
    limit: "logTailBytesMin",
  },
  "snapshot-bytes": {
    value: "N",
    help: "Maximum bytes of the log, or the size of the data if larger",
    default: defaultLimits.logBytesMax,
    parse: wholeNumber(logBytesMin),
    limit: "logBytesMax",
  },
  history: {
    value: "LIMIT",
    help: "Time and size for which changes and old values are kept, such as 7d,20GB, or off (default: 1d,1GB)",
    parse: parseHistory,
    ignoresEmptyVariable: true,
  },
  "memory-bytes": {
    value: "N",
    help: "Memory for pending writes, responses and messages",
    default: defaultMemoryBytes,
    parse: wholeNumber(memoryBytesMin),
  },
  limits: {
    value: "LIST",
    help: "Limits of this node as NAME=N,…, such as watchersMax=2500; GET /v1/status shows all",
    parse: parseLimits,
  },
  "secret-file": {
    value: "FILE",
    help: "File with the secret that all nodes share; required on a network (or KV_SECRET)",
  },
  "tls-cert": {
    value: "FILE",
    help: "Serve HTTPS with this certificate and its chain (PEM); read again when it changes",
    needs: "tls-key",
  },
  "tls-key": { value: "FILE", help: "Private key of --tls-cert (PEM)", needs: "tls-cert" },
  "tls-client-ca": {
    value: "FILE",
    help: "Accept only clients with a certificate of this CA (PEM)",
    needs: "tls-cert",
  },
  "no-tls": {
    help: "Serve plain HTTP on a network, behind a proxy or mesh with TLS (or KV_NO_TLS=1)",
    field: "allowsPlainHttp",
  },
  "allowed-hosts": {
    value: "LIST",
    help: "Additional host names by which clients may address this node, separated by commas",
    parse: listOf(parseHostName),
  },
  "allowed-origins": {
    value: "LIST",
    help: "Web origins whose pages may use the HTTP API, separated by commas",
    parse: listOf(parseOrigin),
  },
  "trusted-proxies": {
    value: "LIST",
    help: "IP addresses or networks of proxies whose X-Forwarded-For names the client, separated by commas",
    parse: listOf(parseSubnet),
    ignoresEmptyVariable: true,
    field: "trustedProxies",
  },
  "plain-http": {
    value: "ADDR",
    help: "Listen for HTTP without TLS too; not on loopback: health checks only",
    parse: parseListen,
    needs: "tls-cert",
    field: "plainListen",
    isPerNode: true,
  },
  follow: {
    value: "LIST",
    help: "Follow another cluster as a standby: HTTP addresses of its nodes, separated by commas",
    field: "follow",
    isPerNode: true,
  },
  "follow-keyspaces": {
    value: "LIST",
    help: "The keyspaces that a standby follows besides default, separated by commas (default: *, all)",
    parse: parseFollowedKeyspaces,
    ignoresEmptyVariable: true,
    field: "followKeyspaces",
    isPerNode: true,
  },
  "follow-rate": {
    value: "BYTES",
    help: "Maximum bytes per second from the followed cluster, such as 10MB (default: no limit)",
    field: "followRate",
    isPerNode: true,
  },
  discard: {
    value: "CLUSTER",
    help: "With --follow: delete the data that this node has of the cluster with this id",
    parse: parseClusterId,
    // Without `--follow`, the node would serve that data instead of deleting it.
    needs: "follow",
    field: "discard",
    isPerNode: true,
  },
  bootstrap: {
    help: "First start: form the cluster with a majority; the missing nodes must have no data",
    field: "bootstrap",
    isPerNode: true,
  },
  open: {
    help: "Let requests without a token do everything (or KV_OPEN=1)",
    field: "isOpen",
    isPerNode: true,
  },
  "removed-exit-code": {
    value: "N",
    help: "Exit code of a start with a directory that the cluster has removed",
    default: "1",
    parse: parseExitCode,
    ignoresEmptyVariable: true,
    field: "removedExitCode",
    option: null,
    isPerNode: true,
  },
  "no-repl": { help: "Serve without a prompt (or KV_NO_REPL=1)", option: null },
} as const satisfies Record<string, NodeFlagDeclaration>;

export type NodeFlags = typeof nodeFlags;
export type NodeFlag = keyof NodeFlags;
export type NodeFlagValues = FlagValues<NodeFlags>;

export const nodeFlagList = Object.entries(nodeFlags) as [NodeFlag, NodeFlagDeclaration][];
