/**
 * Load for the bank of the tutorial, sent only to its web servers. The first server is the one that the test kills. A request
 * without a response, or with the status 503, has an unknown outcome: it may have taken effect once, or not at all.
 */

import * as assert from "uvu/assert";
import type { Scope } from "./scope.ts";
import { inTime } from "./wait.ts";

const lettersMs = 90_000;
const bonus = 100;
const payers = ["ada", "bob", "cy", "dan"] as const;

export const letterTo = (name: string): string => `Dear ${name}, your first 100 coins are here.`;

type Outcome = "done" | "rejected" | "unknown";
type SignUp = { readonly name: string; readonly email: string };
type Transfer = { readonly from: string; readonly to: string; readonly amount: number };

const balanceAfter = (transfers: readonly Transfer[], name: string): number =>
  transfers.reduce(
    (sum, { from, to, amount }) => sum + (to === name ? amount : 0) - (from === name ? amount : 0),
    bonus,
  );

const subsetsOf = <T>(items: readonly T[]): T[][] =>
  items.reduce<T[][]>((sets, item) => sets.flatMap((set) => [set, [...set, item]]), [[]]);

export class Customers {
  readonly addresses: string[] = [];
  /** Letters of which a reader has a part, but not the end. */
  readonly #begun = new Set<string>();
  lettersRestarted = 0;
  readonly #urls: readonly string[];
  /** Servers that have failed to respond, and get no more load. */
  readonly #dead = new Set<string>();
  readonly #signUps: Record<Outcome, SignUp[]> = { done: [], rejected: [], unknown: [] };
  readonly #transfers: Record<Outcome, Transfer[]> = { done: [], rejected: [], unknown: [] };
  /** The text that the reader of each letter has at its end. */
  readonly #letters = new Map<string, Promise<string>>();
  readonly #loops: Promise<unknown>[] = [];
  readonly #running = new Set<"sign-ups" | "transfers">();

  constructor(scope: Scope, urls: readonly string[]) {
    this.#urls = urls;
    scope.onEnd(() => this.#running.clear());
  }

  get signedUp(): number {
    return this.#signUps.done.length;
  }

  get transfersSent(): number {
    return this.#transfers.done.length;
  }

  get lettersBegun(): string[] {
    return [...this.#begun];
  }

  /** Resolves when the accounts for the transfers have their bonus. */
  async openAccounts(): Promise<void> {
    for (const name of payers) {
      this.addresses.push(`${name}@example.org`);
      await this.#signUp(this.#urls[0] as string, { name, email: `${name}@example.org` });
    }
    await inTime("the first letters", lettersMs, Promise.all(this.#letters.values()));
  }

  /** In each round, every server gets a sign-up with the same address. */
  startSignUps(): void {
    for (let loop = 0; loop < 2; loop++) {
      this.#repeat("sign-ups", async () => {
        const id = this.addresses.length;
        const email = `u${id}@example.org`;
        this.addresses.push(email);
        await Promise.all(
          this.#urls.map((url, at) => this.#signUp(url, { name: `u${id}_${at}`, email })),
        );
      });
    }
  }

  stopSignUps(): void {
    this.#running.delete("sign-ups");
  }

  /** The amounts differ, so that a lost transfer and a doubled one are unlikely to cancel out. */
  startTransfers(): void {
    let count = 0;
    for (const url of [...this.#urls, ...this.#urls]) {
      this.#repeat("transfers", async () => {
        if (this.#dead.has(url)) return "end";
        const [from, to] = [count, count + 1 + (count % 3)].map((at) => payers[at % 4]) as [
          string,
          string,
        ];
        const transfer = { from, to, amount: 1 + (count++ % 37) };
        const outcome = await this.#post(url, "/transfers", {
          ...transfer,
          amount: `${transfer.amount}`,
        });
        this.#transfers[outcome].push(transfer);
        return undefined;
      });
    }
  }

  async stop(): Promise<void> {
    this.#running.clear();
    await Promise.all(this.#loops);
  }

  /** The first server must run again. */
  async assertNothingLostOrDoubled(): Promise<void> {
    const { done, unknown } = this.#signUps;
    const names = [...(await this.#balances()).keys()];
    const stored = [...done, ...unknown].filter(({ name }) => names.includes(name));
    assert.equal(
      done.filter((signUp) => !stored.includes(signUp)),
      [],
      "no account is lost",
    );
    assert.is(names.length, stored.length, "a rejected sign-up leaves no account");
    assert.equal(
      stored.map(({ email }) => email).sort(),
      this.addresses.toSorted(),
      "each address has one account",
    );

    for (const name of names) {
      const letter = this.#letters.get(name) ?? this.#read(name);
      assert.is(await inTime(`the letter to ${name}`, lettersMs, letter), letterTo(name));
    }

    const balances = await this.#balances();
    const sum = [...balances.values()].reduce((a, b) => a + b);
    assert.is(sum, bonus * names.length, "the bank has one bonus for each account");
    const isExplained = subsetsOf(this.#transfers.unknown).some((applied) => {
      const transfers = [...this.#transfers.done, ...applied];
      return names.every((name) => balances.get(name) === balanceAfter(transfers, name));
    });
    assert.ok(isExplained, "each acknowledged transfer has taken effect once");
  }

  #repeat(kind: "sign-ups" | "transfers", round: () => Promise<unknown>): void {
    this.#running.add(kind);
    const loop = async (): Promise<void> => {
      while (this.#running.has(kind)) if ((await round()) === "end") return;
    };
    const ended = loop();
    ended.catch(() => {}); // `stop` reports it.
    this.#loops.push(ended);
  }

  async #post(url: string, path: string, form: Record<string, string>): Promise<Outcome> {
    const body = new URLSearchParams(form);
    const response = await fetch(url + path, { method: "POST", body, redirect: "manual" }).catch(
      () => null,
    );
    if (response === null) this.#dead.add(url);
    const text = await response?.text().catch(() => "");
    if (response === null || response.status === 503) return "unknown";
    assert.ok([200, 303, 409].includes(response.status), `${response.status} ${text}`);
    return response.status === 409 ? "rejected" : "done";
  }

  async #signUp(url: string, signUp: SignUp): Promise<void> {
    if (this.#dead.has(url)) return;
    const outcome = await this.#post(url, "/accounts", signUp);
    this.#signUps[outcome].push(signUp);
    if (outcome !== "done") return;
    const letter = this.#read(signUp.name);
    letter.catch(() => {}); // The check of the letter reports it.
    this.#letters.set(signUp.name, letter);
  }

  /** Follows a letter on a server that stays alive. Like the page, it begins again after the status 410. */
  async #read(name: string): Promise<string> {
    let read = { text: "", offset: "-1" };
    for (;;) {
      const url = `${this.#urls[1]}/letters/${name}?live=long-poll&offset=${read.offset}`;
      const response = await fetch(url);
      const [{ status, headers }, text] = [response, await response.text()];
      if (status === 503) continue;
      if (status === 410) {
        if (read.text !== "") this.lettersRestarted++;
        read = { text: "", offset: "-1" };
        continue;
      }
      assert.ok(response.ok, `the letter to ${name}: ${status} ${text}`);
      const words = status === 204 ? [] : (JSON.parse(text) as string[]);
      read = {
        text: read.text + words.join(""),
        offset: String(headers.get("Stream-Next-Offset")),
      };
      if (read.text !== "") this.#begun.add(name);
      if (headers.get("Stream-Closed") !== "true") continue;
      this.#begun.delete(name);
      return read.text;
    }
  }

  async #balances(): Promise<Map<string, number>> {
    const response = await fetch(`${this.#urls[0]}/accounts`);
    const text = await response.text();
    assert.ok(response.ok, text);
    return new Map(
      Array.from(text.matchAll(/^(\w+) (\d+)$/gm), ([, name = "", balance]) => [
        name,
        Number(balance),
      ]),
    );
  }
}
