/** Tells the cluster how far the archive is (`server/store/archive.ts`). All methods reject with a `StartError`. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import * as v from "valibot";
import { HttpTransport } from "../../../node/outbound/http-transport.ts";
import { exitCodeOf, StartError } from "../../../node/process/exit.ts";
import { sendOperation } from "../../../server/api/operations/sending.ts";
import { decodeJson } from "../../../server/base/json.ts";
import { enterOperations } from "../../../server/domains/leases/entering.ts";
import {
  listElections,
  proclaimValue,
  resignElection,
  showLeader,
} from "../../../server/domains/leases/queue-operations.ts";
import { showStandby } from "../../../server/domains/standby/operations.ts";
import { objectOf, shaped } from "../../../server/protocol/peer-json.ts";
import {
  archiveElections,
  archiveReportJson,
  type ArchiveReport,
} from "../../../server/store/archive.ts";
import type { Result } from "../../../server/store/failure.ts";
import { RemoteStore } from "../../remote/remote-store.ts";

const dayMs = 86_400_000;
/** The cluster warns of a stopped archiver for this time. A running archiver takes a new lease each day. */
const leaseMs = 90 * dayMs;
const statusMs = 3_000;

const listedJson = v.object({
  elections: v.array(
    v.object({ name: v.string(), token: v.number(), value: v.optional(v.string()) }),
  ),
});

type Subject = Pick<ArchiveReport, "clusterId" | "location">;

/** A standby may follow another standby. */
const standbysMax = 4;

export class LagReport {
  readonly #endpoints: readonly string[];
  readonly #subject: Subject;
  readonly #name: string;
  /** The endpoints, or the source of the standby that they name. */
  #store: RemoteStore;
  #place: { readonly token: number; readonly sinceMs: number } | null = null;

  constructor(endpoints: readonly string[], subject: Subject) {
    const hash = createHash("sha256").update(subject.clusterId + subject.location);
    this.#endpoints = endpoints;
    this.#store = storeAt(endpoints);
    this.#subject = subject;
    this.#name = archiveElections + hash.digest("hex").slice(0, 16);
  }

  async send(figures: Omit<ArchiveReport, keyof Subject>): Promise<void> {
    const [name, place] = [this.#name, this.#place];
    const value = Buffer.from(JSON.stringify({ ...this.#subject, ...figures }));
    if (place !== null && performance.now() - place.sinceMs < dayMs) {
      const sent = await this.#ask((store) =>
        sendOperation(store, proclaimValue, { name, token: place.token, value }),
      );
      if (sent.ok || !["conflict", "not_found"].includes(sent.code)) return void answerIn(sent);
    }
    const { leader } = answerIn(
      await this.#ask((store) => sendOperation(store, showLeader, { name })),
    );
    if (leader !== null) {
      const held = { name, token: leader.token };
      const left = await this.#ask((store) => sendOperation(store, resignElection, held));
      // The lease belongs to a token with another name, so its place is used until it expires.
      if (!left.ok && left.code === "forbidden") {
        answerIn(
          await this.#ask((store) => sendOperation(store, proclaimValue, { ...held, value })),
        );
        this.#place = { token: held.token, sinceMs: performance.now() };
        return;
      }
      answerIn(left);
    }
    const { token } = answerIn(
      await this.#ask((store) =>
        sendOperation(store, enterOperations.election, { name, ttl: leaseMs, value }),
      ),
    );
    this.#place = { token, sinceMs: performance.now() };
  }

  /**
   * Removes the reports about the location, including the reports that a restored cluster has inherited.
   * Resolves to whether it has removed a report.
   */
  async remove(): Promise<boolean> {
    const listed = answerIn(
      await this.#ask((store) => sendOperation(store, listElections, { prefix: archiveElections })),
    );
    const places = (shaped(listedJson, listed)?.elections ?? []).filter(
      ({ name, value = "" }) =>
        name === this.#name ||
        shaped(archiveReportJson, decodeJson(Buffer.from(value)))?.location ===
          this.#subject.location,
    );
    for (const { name, token } of places) await this.#resign({ name, token });
    return places.length > 0;
  }

  async #resign(place: { readonly name: string; readonly token: number }): Promise<void> {
    answerIn(await this.#ask((store) => sendOperation(store, resignElection, place)));
  }

  /**
   * A standby takes no writes, so the request goes to its source. The lag includes the lag of the standby, because a standby
   * gives the state for a point only when it has the newest entry of its source.
   */
  async #ask<T extends object>(
    send: (store: RemoteStore) => Promise<Result<T>>,
  ): Promise<Result<T>> {
    let sent = await send(this.#store);
    try {
      for (let count = 0; !sent.ok && sent.code === "wrong_host" && count < standbysMax; count++) {
        const standby = await sendOperation(this.#store, showStandby, {});
        if (!standby.ok) break;
        await this.#turnTo(standby.answer.source);
        sent = await send(this.#store);
      }
      if (!sent.ok && sent.code === "wrong_host" && /standby/.test(sent.detail))
        throw unreportable("its source is unknown");
      return sent;
    } finally {
      // The standby may have turned to another node of its source.
      if (!sent.ok && !["conflict", "not_found"].includes(sent.code)) this.#use(this.#endpoints);
    }
  }

  /** The address is not from the operator, so it gets the token only if it names the cluster without one. */
  async #turnTo(source: string): Promise<void> {
    const transport = new HttpTransport();
    try {
      const signal = AbortSignal.timeout(statusMs);
      const response = await transport.fetch(`${source}/v1/status`, { signal });
      if (objectOf(await response.json())?.["clusterId"] === this.#subject.clusterId)
        return this.#use([source]);
    } catch {
      throw unreportable(`its source ${source} does not respond`);
    } finally {
      transport.close();
    }
    throw unreportable(`its source ${source} belongs to another cluster`);
  }

  #use(endpoints: readonly string[]): void {
    this.#store.close();
    this.#store = storeAt(endpoints);
  }
}

const storeAt = (endpoints: readonly string[]): RemoteStore =>
  new RemoteStore(endpoints, { idempotencyKeys: false });

const unreportable = (reason: string): StartError =>
  new StartError(
    `the endpoints name a standby, and ${reason}; health and metrics do not show the lag of this archive until the report reaches a member of the source`,
  );

function answerIn<T>(sent: Result<{ readonly answer: T }>): T {
  if (sent.ok) return sent.answer;
  throw new StartError(sent.detail, exitCodeOf(sent));
}
