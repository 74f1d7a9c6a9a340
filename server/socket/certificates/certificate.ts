/**
 * Creates X.509 certificates (RFC 5280) with keys on the curve P-256:
 *
 *     `kv cert ca`    a CA, which signs itself
 *     `kv cert node`  a certificate for the HTTP port, which the CA signs
 *     every start     a certificate for the connections between nodes, which signs itself
 */

import { Buffer } from "node:buffer";
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  sign,
  X509Certificate,
  type KeyObject,
} from "node:crypto";
import { isIP } from "node:net";
import type { KeyPair } from "../socket.ts";
import {
  bits,
  contentOf,
  explicit,
  implicit,
  integer,
  nullValue,
  objectId,
  octets,
  partsOf,
  sequence,
  setOf,
  time,
  utf8,
  yes,
} from "./der.ts";

export interface CertificateOptions {
  /** The common name: shown to people, and not compared with anything. */
  readonly name: string;
  /** Host names and IP addresses that the certificate is valid for. Null makes a CA. */
  readonly hosts: readonly string[] | null;
  readonly fromMs: number;
  readonly untilMs: number;
  /** 16 unpredictable bytes. */
  readonly serial: Uint8Array;
  /** The CA that signs the certificate. It must have no `signerProblem`. If missing, the certificate signs itself. */
  readonly ca?: KeyPair;
}

interface SignatureAlgorithm {
  /** The `AlgorithmIdentifier` of RFC 5280 §4.1.1.2. */
  readonly id: Buffer;
  readonly hash: string | null;
}

const ecdsaWithSha256 = sequence(objectId("1.2.840.10045.4.3.2"));

/** How each type of key signs: RFC 5758 §3.2, RFC 4055 §5 and RFC 8410 §3. */
const algorithms: ReadonlyMap<string | undefined, SignatureAlgorithm> = new Map([
  ["ec", { id: ecdsaWithSha256, hash: "sha256" }],
  ["rsa", { id: sequence(objectId("1.2.840.113549.1.1.11"), nullValue), hash: "sha256" }],
  ["ed25519", { id: sequence(objectId("1.3.101.112")), hash: null }],
]);

const oids = {
  commonName: "2.5.4.3",
  subjectKeyId: "2.5.29.14",
  nameConstraints: "2.5.29.30",
  keyUsage: "2.5.29.15",
  hosts: "2.5.29.17",
  basicConstraints: "2.5.29.19",
  authorityKeyId: "2.5.29.35",
  extendedKeyUsage: "2.5.29.37",
  serverAuth: "1.3.6.1.5.5.7.3.1",
  clientAuth: "1.3.6.1.5.5.7.3.2",
} as const;

const serverAndClient = sequence(objectId(oids.serverAuth), objectId(oids.clientAuth));

/** Creates a key and a certificate for it. */
export function createCertificate(options: CertificateOptions): KeyPair {
  const { name, ca, fromMs, untilMs, serial } = options;
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const subject = sequence(setOf(sequence(objectId(oids.commonName), utf8(name))));
  const issuer = ca === undefined ? null : new X509Certificate(ca.certificate);
  const signer = ca === undefined ? privateKey : createPrivateKey(ca.key);
  const algorithm = algorithms.get(signer.asymmetricKeyType);
  if (algorithm === undefined) throw new TypeError("the key of the CA is not EC, RSA or Ed25519");
  const signed = sequence(
    explicit(0, integer(Uint8Array.of(2))),
    integer(Uint8Array.of(0x40 | ((serial[0] ?? 0) & 0x7f), ...serial.subarray(1))),
    algorithm.id,
    issuer === null ? subject : subjectOf(issuer),
    sequence(time(fromMs), time(untilMs)),
    subject,
    publicKey.export({ type: "spki", format: "der" }),
    explicit(3, sequence(...extensions(options, publicKey, issuer))),
  );
  const certificate = sequence(signed, algorithm.id, bits(sign(algorithm.hash, signed, signer)));
  return {
    certificate: pemOf(certificate),
    key: privateKey.export({ type: "pkcs8", format: "pem" }),
  };
}

function extensions(
  { hosts }: CertificateOptions,
  publicKey: KeyObject,
  issuer: X509Certificate | null,
): Buffer[] {
  const critical = (id: string, value: Buffer): Buffer =>
    sequence(objectId(id), yes, octets(value));
  const extension = (id: string, value: Buffer): Buffer => sequence(objectId(id), octets(value));
  const keyId = extension(oids.subjectKeyId, octets(keyIdOf(publicKey)));
  if (hosts === null) {
    return [
      critical(oids.basicConstraints, sequence(yes)),
      // Signs certificates and revocation lists.
      critical(oids.keyUsage, bits(Uint8Array.of(0x06), 1)),
      keyId,
    ];
  }
  // With a stated usage, a certificate that signs itself would have to be a CA.
  if (issuer === null) return [keyId];
  return [
    critical(oids.basicConstraints, sequence()),
    // Signs the TLS handshake.
    critical(oids.keyUsage, bits(Uint8Array.of(0x80), 7)),
    extension(oids.extendedKeyUsage, serverAndClient),
    ...(hosts.length === 0 ? [] : [extension(oids.hosts, sequence(...hosts.map(hostName)))]),
    keyId,
    extension(
      oids.authorityKeyId,
      sequence(implicit(0, statedKeyIdOf(issuer) ?? keyIdOf(issuer.publicKey))),
    ),
  ];
}

/** RFC 5280 §4.2.1.2, method 1: the SHA-1 of the public key. It names the key, and protects nothing. */
function keyIdOf(publicKey: KeyObject): Buffer {
  const [, key = Buffer.alloc(0)] = partsOf(publicKey.export({ type: "spki", format: "der" }));
  // The first byte is the number of unused bits.
  return createHash("sha1").update(contentOf(key).subarray(1)).digest();
}

/** The id that a certificate gives its key. Programs compute it in different ways, and clients compare it. */
function statedKeyIdOf(certificate: X509Certificate): Uint8Array | null {
  const id = objectId(oids.subjectKeyId);
  const found = extensionsOf(certificate).find(([name]) => name !== undefined && id.equals(name));
  const value = found?.at(-1);
  return value === undefined ? null : contentOf(contentOf(value));
}

/** The parts of each extension. A certificate of version 1 has none. */
function extensionsOf(certificate: X509Certificate): Uint8Array[][] {
  const [signed = new Uint8Array(0)] = partsOf(certificate.raw);
  const field = partsOf(signed).find(([tag]) => tag === 0xa3);
  return field === undefined ? [] : partsOf(contentOf(field)).map(partsOf);
}

const hostName = (host: string): Buffer =>
  isIP(host) === 0 ? implicit(2, Buffer.from(host)) : implicit(7, addressBytes(host));

/** The 4 or 16 bytes of an IP address. */
function addressBytes(address: string): Uint8Array {
  if (isIP(address) === 4) return Uint8Array.from(address.split("."), Number);
  // The URL parser writes a part in dots, as in ::ffff:1.2.3.4, as two groups.
  const [before = "", after] = new URL(`http://[${address}]`).hostname.slice(1, -1).split("::");
  const groups = (text: string): string[] => (text === "" ? [] : text.split(":"));
  const [first, last] = [groups(before), groups(after ?? "")];
  const zeros = Array.from({ length: 8 - first.length - last.length }, () => "0");
  const values = [...first, ...zeros, ...last].map((group) => Number.parseInt(group, 16));
  return Uint8Array.from(values.flatMap((value) => [value >> 8, value & 0xff]));
}

/** The encoded name of the owner. The issuer of a certificate must have the same bytes. */
function subjectOf(certificate: X509Certificate): Uint8Array {
  const [signed = new Uint8Array(0)] = partsOf(certificate.raw);
  const fields = partsOf(signed);
  // The version comes first, and may be missing.
  const hasVersion = fields[0]?.[0] === 0xa0;
  return fields[hasVersion ? 5 : 4] ?? new Uint8Array(0);
}

function pemOf(der: Uint8Array): string {
  const lines =
    Buffer.from(der)
      .toString("base64")
      .match(/.{1,64}/g) ?? [];
  return ["-----BEGIN CERTIFICATE-----", ...lines, "-----END CERTIFICATE-----", ""].join("\n");
}

/** The certificate in DER, as the other side of a connection gets it. */
export const derOf = ({ certificate }: KeyPair): Uint8Array => new X509Certificate(certificate).raw;

/** Whether the key belongs to the certificate. */
export function isPair({ certificate, key }: KeyPair): boolean {
  const own = createPublicKey(key).export({ type: "spki", format: "der" });
  return own.equals(
    new X509Certificate(certificate).publicKey.export({ type: "spki", format: "der" }),
  );
}

/** OpenSSL rejects shorter RSA keys at its usual security level. */
const rsaBitsMin = 2_048;

/** Whether a CA may sign only for some names (RFC 5280 §4.2.1.10). */
export const limitsNames = (ca: X509Certificate): boolean =>
  extensionsOf(ca).some(
    ([name]) => name !== undefined && objectId(oids.nameConstraints).equals(name),
  );

/** Why clients would reject the certificates that `ca` signs at this time. Null if they accept them. */
export function signerProblem(ca: KeyPair, nowMs: number): string | null {
  try {
    const certificate = new X509Certificate(ca.certificate);
    const { asymmetricKeyType: type, asymmetricKeyDetails } = createPrivateKey(ca.key);
    const rsaBits = asymmetricKeyDetails?.modulusLength ?? rsaBitsMin;
    if (rsaBits < rsaBitsMin) return `its key has ${rsaBits} bits; use at least ${rsaBitsMin}`;
    if (!algorithms.has(type)) return `its key is of type ${type}; use EC, RSA or Ed25519`;
    if (!isPair(ca)) return "the key does not belong to the certificate";
    const isOfCa = certificate.ca || extensionsOf(certificate).length === 0;
    if (!isOfCa) return "its certificate is not that of a CA";
    return Date.parse(certificate.validTo) < nowMs ? "its certificate has expired" : null;
  } catch {
    return "it needs a certificate and an EC, RSA or Ed25519 key without a password, in PEM format";
  }
}

/** Whether the certificate names ECDSA and has the signature of another algorithm, as earlier versions of kv made it. */
export function isMislabeled(certificate: X509Certificate): boolean {
  const [, id = new Uint8Array(0), signature = new Uint8Array(0)] = partsOf(certificate.raw);
  // The signature of ECDSA is a sequence. The first byte is the number of unused bits.
  const value = contentOf(signature).subarray(1);
  return ecdsaWithSha256.equals(id) && !sequence(contentOf(value)).equals(value);
}
