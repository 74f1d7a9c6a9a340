/** The seeds of a random test. `KV_FROM` is the first seed. `KV_SEEDS` sets their number, and `KV_SECONDS` adds seeds until that time is over. */
export function* seeds(count: number): Generator<number> {
  const { KV_FROM = 1, KV_SEEDS = count, KV_SECONDS = 0 } = process.env;
  const [end, endMs] = [
    Number(KV_FROM) + Number(KV_SEEDS),
    performance.now() + 1_000 * Number(KV_SECONDS),
  ];
  for (let seed = Number(KV_FROM); seed < end || performance.now() < endMs; seed++) yield seed;
}
