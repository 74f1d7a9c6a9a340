/**
 * Warns of the end of the certificates that a node needs besides the certificate of its HTTP port: CAs, and the certificate
 * that a standby shows to its source. A bundle often keeps an old CA beside its successor. So a CA counts only if a
 * certificate of this node depends on it, or if no CA of its bundle lasts longer.
 */

import type { X509Certificate } from "node:crypto";
import {
  endPhraseOf,
  type Validity,
} from "../../server/domains/keyspaces/health/upkeep-findings.ts";
import type { Clock } from "../../server/ports.ts";
import type { TlsServer } from "../../server/socket/socket.ts";
import type { ClientCertificates } from "../outbound/certificates.ts";
import { certificatesIn } from "../process/reloaded-files.ts";

/** Minimum time between two reads, because each report of the node asks for the warning. */
const readMs = 10_000;

export interface LoadedCertificates {
  readonly server: TlsServer | undefined;
  readonly client: ClientCertificates;
  /** Whether the node is a standby whose source serves HTTPS. */
  readonly followsHttps: boolean;
}

interface Loaded extends Validity {
  readonly certificate: X509Certificate;
  /** The flag or variable that names its file. */
  readonly from: string;
}

export class NeededCertificates {
  readonly #clock: Pick<Clock, "monotonicMs" | "wallMs">;
  readonly #read: () => LoadedCertificates;
  #last = { atMs: -Infinity, content: "", needed: [] as readonly Loaded[] };

  constructor(clock: Pick<Clock, "monotonicMs" | "wallMs">, read: () => LoadedCertificates) {
    this.#clock = clock;
    this.#read = read;
  }

  /** Names the certificate that expires first. Null if no end is near. */
  get warning(): string | null {
    for (const { certificate, from, ...validity } of this.#needed) {
      const end = endPhraseOf(validity, this.#clock.wallMs());
      if (end === null) continue;
      if (!certificate.ca) return `a certificate in ${from} ${end}; renew it`;
      return `a CA in ${from} ${end}; make nodes and clients trust a new CA, and renew their certificates with it`;
    }
    return null;
  }

  get #needed(): readonly Loaded[] {
    const atMs = this.#clock.monotonicMs();
    if (atMs - this.#last.atMs < readMs) return this.#last.needed;
    const loaded = this.#read();
    const content = JSON.stringify(loaded);
    const needed = content === this.#last.content ? this.#last.needed : neededOf(loaded);
    this.#last = { atMs, content, needed };
    return needed;
  }
}

function neededOf({ server, client, followsHttps }: LoadedCertificates): Loaded[] {
  if (server === undefined && !followsHttps) return [];
  const served = loadedFrom("--tls-cert", server?.certificate);
  const shown = followsHttps ? loadedFrom("KV_CERT", client.pair?.certificate) : [];
  const ofClients = loadedFrom("--tls-client-ca", server?.clientCa);
  const ofNodes = loadedFrom("KV_CA_FILE", client.ca);
  const trusted = [...ofClients, ...ofNodes];
  return [
    ...chainOf(served, trusted).slice(1),
    ...chainOf(shown, trusted),
    ...lastToExpire(ofClients),
    ...(followsHttps ? lastToExpire(ofNodes) : []),
  ].sort(byEnd);
}

const loadedFrom = (from: string, pem = ""): Loaded[] =>
  certificatesIn(pem).map((certificate) => {
    const { validFrom, validTo } = certificate;
    return { certificate, from, fromMs: Date.parse(validFrom), untilMs: Date.parse(validTo) };
  });

const byEnd = (a: Validity, b: Validity): number => a.untilMs - b.untilMs;

const lastToExpire = (all: readonly Loaded[]): Loaded[] => all.toSorted(byEnd).slice(-1);

/** The first certificate of `file`, and its issuers up to the root. If a CA was renewed with the same key, the renewal counts. */
function chainOf(file: readonly Loaded[], trusted: readonly Loaded[]): Loaded[] {
  const chain = new Set(file.slice(0, 1));
  for (const { certificate } of chain) {
    const issuers = [...trusted, ...file].filter((each) => isIssuer(each.certificate, certificate));
    for (const issuer of lastToExpire(issuers)) chain.add(issuer);
  }
  return [...chain];
}

/** Two CAs may have the same name, so the signature decides. */
function isIssuer(ca: X509Certificate, certificate: X509Certificate): boolean {
  try {
    return ca.subject === certificate.issuer && certificate.verify(ca.publicKey);
  } catch {
    // The runtime does not support the algorithm of the key.
    return false;
  }
}
