/**
 * `kv cert`: a private certificate authority (CA) for the HTTP ports, for clusters that have none. `ca` creates the
 * CA, `node` a certificate that it signs, and `show` says what a certificate is good for.
 */

import { randomBytes, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { isIP } from "node:net";
import { dirname, join } from "node:path";
import {
  createCertificate,
  isMislabeled,
  isPair,
  limitsNames,
  signerProblem,
} from "../../server/socket/certificates/certificate.ts";
import type { KeyPair } from "../../server/socket/socket.ts";
import { exitCodes, StartError, UsageError, type Report } from "../../node/process/exit.ts";
import { printStderr, report } from "../../node/process/output.ts";
import { readGivenFile } from "../../node/process/private-file.ts";
import { subcommand } from "../command-line/subcommand.ts";

const dayMs = 86_400_000;
/** Clocks of clients may be slow. */
const earlierMs = 3_600_000;
const caDays = 3_650;
const nodeDays = 365;
/** `show` warns of an end that is nearer. */
const soonDays = 21;

/** The files in the directory of a CA, and in that of a node. */
const caNames = { certificate: "ca.pem", key: "ca-key.pem" } as const;
const nodeNames = { certificate: "cert.pem", key: "key.pem" } as const;

const certActions = {
  ca: { help: "Create a CA, valid for 10 years; keep its key off the nodes" },
  node: { help: "Create a certificate for a node, valid for one year" },
  show: { help: "Show the names and dates of a certificate, and what is wrong with it" },
};

export const certCommand = subcommand({
  usage: "cert <action> [file]",
  help: "Create and show certificates for HTTPS: ca, node, show",
  group: "tools",
  flags: {
    out: { value: "DIR", help: "Directory for the new files", actions: ["ca", "node"] },
    ca: {
      value: "DIR",
      help: "node: the directory with ca.pem and ca-key.pem, as `kv cert ca` creates it",
      actions: ["node"],
    },
    host: {
      value: "LIST",
      help: "node: host names and IP addresses that clients use, separated by commas",
      actions: ["node"],
    },
    force: { help: "Replace existing files", actions: ["ca", "node"] },
  },
  actions: certActions,
  example:
    "kv cert ca --out kv-ca\n" +
    "  kv cert node --ca kv-ca --host 10.0.0.1,kv-1.example.org,localhost --out tls\n" +
    "  kv cert show tls/cert.pem",
  run: ({ words, flags: { out, ca, host, force } }) =>
    report(runCert(words, { out, ca, host, isForced: force === true })),
});

export interface CertSettings {
  readonly out: string | undefined;
  readonly ca: string | undefined;
  readonly host: string | undefined;
  readonly isForced: boolean;
}

/** Throws a `UsageError` or a `StartError`. */
export function runCert([action, file]: readonly string[], settings: CertSettings): Report {
  if (action !== "show" && file !== undefined)
    throw new UsageError(`unexpected argument "${file}"; kv cert --help shows the usage`);
  switch (action) {
    case "ca":
      return createCa(settings);
    case "node":
      return createForNode(settings);
    case "show":
      if (file === undefined) throw new UsageError("name a certificate: kv cert show cert.pem");
      return show(file);
    default:
      throw new UsageError(
        `kv cert ${action} does not exist; use ${Object.keys(certActions).join(", ")}`,
      );
  }
}

function createCa({ out, isForced }: CertSettings): Report {
  const directory = needed(out, "--out", "a directory, such as kv-ca");
  const pair = create({
    name: `kv CA ${randomBytes(4).toString("hex")}`,
    hosts: null,
    days: caDays,
  });
  store(directory, caNames, { pair, isForced });
  return done([
    `${join(directory, caNames.certificate)}: for clients (KV_CA_FILE)`,
    `${join(directory, caNames.key)}: signs certificates; keep it secret, and off the nodes`,
  ]);
}

function createForNode({ out, ca, host, isForced }: CertSettings): Report {
  const directory = needed(out, "--out", "a directory, such as tls");
  const authority = needed(ca, "--ca", "the directory that kv cert ca has created");
  const hosts = needed(host, "--host", "the names of the node, such as 10.0.0.1,localhost")
    .split(",")
    .map(parseHost);
  const signer = {
    certificate: readGivenFile(join(authority, caNames.certificate), "--ca"),
    key: readGivenFile(join(authority, caNames.key), "--ca"),
  };
  const problem = signerProblem(signer, Date.now());
  if (problem !== null) throw new StartError(`the CA in ${authority} cannot sign: ${problem}`);
  const [name = ""] = hosts;
  const pair = create({ name, hosts, days: nodeDays, signer });
  const signing = new X509Certificate(signer.certificate);
  const { subject, issuer, validTo } = signing;
  // Clients that trust only the root need the certificates between it and the node.
  const chain = subject === issuer ? [] : certificatesIn(signer.certificate);
  const withChain = { ...pair, certificate: pair.certificate + chain.join("") };
  store(directory, nodeNames, { pair: withChain, isForced });
  if (Date.parse(validTo) < Date.now() + nodeDays * dayMs) {
    printStderr(
      `kv: the CA expires at ${dateOf(validTo)}, and clients refuse the certificate from then on`,
    );
  }
  if (limitsNames(signing)) {
    printStderr(
      "kv: the CA may sign only for some names, which kv does not check; try the certificate with openssl verify",
    );
  }
  const [certificate, key] = [nodeNames.certificate, nodeNames.key].map((each) =>
    join(directory, each),
  );
  return done([`start the node with --tls-cert ${certificate} --tls-key ${key}`]);
}

/** The certificates in a file in PEM format, without keys and other text. */
const certificatesIn = (text: string): string[] =>
  (text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (pem) => `${pem}\n`,
  );

interface Wanted {
  readonly name: string;
  readonly hosts: readonly string[] | null;
  readonly days: number;
  readonly signer?: KeyPair;
}

function create({ name, hosts, days, signer }: Wanted): KeyPair {
  const nowMs = Date.now();
  return createCertificate({
    name,
    hosts,
    fromMs: nowMs - earlierMs,
    untilMs: nowMs + days * dayMs,
    serial: randomBytes(16),
    ...(signer === undefined ? {} : { ca: signer }),
  });
}

const done = (lines: readonly string[]): Report => ({ lines, code: exitCodes.done });

function needed(text: string | undefined, flag: string, what: string): string {
  if (text !== undefined && text !== "") return text;
  throw new UsageError(`${flag} is missing; name ${what}`);
}

function parseHost(text: string): string {
  const host = text.trim().replace(/^\[(.*)\]$/, "$1");
  if (isIP(host) > 0 || /^(\*\.)?[a-z0-9_]([a-z0-9_.-]{0,251}[a-z0-9_])?$/i.test(host)) return host;
  throw new UsageError(`--host: "${text}" is not a host name or an IP address without a port`);
}

/** Writes both files. A node that looks at them sees each file either old or new, but never a part of it. */
function store(
  directory: string,
  names: { readonly certificate: string; readonly key: string },
  { pair, isForced }: { readonly pair: KeyPair; readonly isForced: boolean },
): void {
  const files = [
    { path: join(directory, names.key), text: pair.key, mode: 0o600 },
    { path: join(directory, names.certificate), text: pair.certificate, mode: 0o644 },
  ];
  const existing = files.find(({ path }) => existsSync(path));
  if (existing && !isForced)
    throw new StartError(`${existing.path} exists; --force replaces it, or name another --out`);
  try {
    mkdirSync(directory, { recursive: true, mode: 0o755 });
    for (const { path, text, mode } of files) writeFileSync(`${path}.new`, text, { mode });
    for (const { path } of files) renameSync(`${path}.new`, path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new StartError(`the files cannot be written to ${directory} (${code})`);
  }
}

// ------------------------------------------------------------------ show

function show(file: string): Report {
  const certificate = readGivenFile(file, "kv cert show");
  let read: X509Certificate;
  try {
    read = new X509Certificate(certificate);
  } catch {
    throw new StartError(`${file} is not a certificate in PEM format`);
  }
  const problems = problemsOf(read, file);
  const others = certificatesIn(certificate).length - 1;
  const lines = [
    `names    ${hostsIn(read).join(", ") || "none"}`,
    `issuer   ${read.issuer.replaceAll("\n", ", ")}`,
    `valid    ${dateOf(read.validFrom)} to ${dateOf(read.validTo)}`,
    ...(others > 0 ? [`chain    ${others} more in the file, not checked`] : []),
    ...problems.map((problem) => `problem  ${problem}`),
  ];
  return { lines, code: problems.length === 0 ? exitCodes.done : exitCodes.refused };
}

const dateOf = (text: string): string => new Date(text).toISOString().replace(/\.\d+/, "");

/** The runtimes write IPv6 addresses differently. */
const hostsIn = ({ subjectAltName = "" }: X509Certificate): string[] =>
  subjectAltName
    .split(", ")
    .filter((entry) => entry !== "")
    .map((entry) => entry.replace(/^(DNS|IP Address):/, ""));

function problemsOf(certificate: X509Certificate, file: string): string[] {
  const nowMs = Date.now();
  const days = Math.floor((Date.parse(certificate.validTo) - nowMs) / dayMs);
  const problems: string[] = [];
  if (days < 0) problems.push("it has expired: clients refuse it");
  else if (days < soonDays) problems.push(`it expires in ${days} days`);
  if (Date.parse(certificate.validFrom) > nowMs) problems.push("it is not valid yet");
  if (!certificate.ca && hostsIn(certificate).length === 0)
    problems.push("it names no host: clients refuse it");
  if (isMislabeled(certificate))
    problems.push(
      "its signature is not of the algorithm that it names: clients refuse it; create it again",
    );
  const key = join(dirname(file), nodeNames.key);
  if (file.endsWith(nodeNames.certificate) && existsSync(key) && !fits(file, key))
    problems.push(`${key} is not its key`);
  return problems;
}

function fits(file: string, key: string): boolean {
  try {
    return isPair({ certificate: readFileSync(file, "utf8"), key: readFileSync(key, "utf8") });
  } catch {
    return false;
  }
}
