/**
 * Stand-ins for a bank, a receiver of webhooks and a language model, so that the application needs no key.
 * `WEBHOOK_URL` names a real receiver, and `MODEL_URL` a model that streams text for a posted question.
 */

import { setTimeout } from "node:timers/promises";

const { WEBHOOK_URL, MODEL_URL } = process.env;

/** A step may run twice, so a real bank needs the idempotency key. */
export function charge(cents: number, idempotencyKey: string): string {
  console.log(`charged ${cents} cents for ${idempotencyKey}`);
  return `receipt of ${idempotencyKey}`;
}

export function refund(receipt: string): void {
  console.log(`refunded the ${receipt}`);
}

export async function deliver(event: object, id: string, signal: AbortSignal): Promise<void> {
  const body = JSON.stringify(event);
  if (WEBHOOK_URL === undefined) return console.log(`webhook ${body}`);
  const headers = { "Content-Type": "application/json", "Idempotency-Key": id };
  const { ok, status } = await fetch(WEBHOOK_URL, { method: "POST", headers, body, signal });
  if (!ok) throw new Error(`the receiver has responded with status ${status}`);
}

export async function* model(question: string, signal: AbortSignal): AsyncGenerator<string> {
  if (MODEL_URL === undefined) {
    for (let word = 1; word <= 40; word++) yield setTimeout(250, `word${word} `, { signal });
    return;
  }
  const { ok, status, body } = await fetch(MODEL_URL, { method: "POST", body: question, signal });
  if (!ok || body === null) throw new Error(`the model has responded with status ${status}`);
  yield* body.pipeThrough(new TextDecoderStream());
}
