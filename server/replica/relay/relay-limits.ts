/** Limits and timings of the relay. */

const defaults = {
  /** Maximum open exchanges of a node as caller, and as executor. Further requests are rejected. */
  exchangesMax: 10_000,
  /** Maximum bytes of these requests. */
  requestsBytesMax: 64 << 20,
  /** Maximum bytes of the answers that a caller collects from parts. Further answers wait. One may be larger. */
  answersBytesMax: 8 << 20,
  /** Maximum bytes of a body in one message. */
  partBytesMax: 64 << 10,
  /** Maximum bytes of a body that are on their way, or that wait for the reader of a stream. */
  windowBytes: 256 << 10,
  /** Time between two lists of the open exchanges. Ticks are counted, so a node that has hung first reads what has arrived. */
  tickMs: 400,
  /** An exchange breaks after this many ticks without a sign that it goes on. */
  brokenTicks: 5,
  /** An incomplete request is rejected after this many ticks without further bytes. */
  stalledTicks: 25,
  /** A peer counts as silent after this many ticks without a reaction. */
  silentTicks: 3,
  /** Pause before the next attempt if the outbox is full. */
  retryMs: 10,
};

export type RelayLimits = Readonly<typeof defaults>;
export const defaultRelayLimits: RelayLimits = defaults;
