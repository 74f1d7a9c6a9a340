/** Writers that each offer ten puts a second. A writer has one put in flight, and does not make up for a pause. */

import { setTimeout as pause } from "node:timers/promises";

export const writerCount = 8;
export const writtenPrefix = "w/";
/** The rate counts from this time after the onset. */
export const settleSeconds = 5;
const periodMs = 100;
/** A new process spends most of its time compiling. So each writer first puts without pauses, and then at its rate. */
const [rushMs, warmUpMs] = [3_000, 1_500];

export interface WriterFigures {
  /** The rate divided by the offered rate. */
  readonly share: number;
  /** The longest time between two acknowledgements of one writer. */
  readonly pauseSeconds: number;
  readonly failedPuts: number;
}

/** Each of `puts` is one writer, and resolves to whether its put was acknowledged. `onset` begins the sickness. */
export async function offerPuts(
  puts: readonly ((key: string) => Promise<boolean>)[],
  seconds: number,
  onset: () => unknown,
): Promise<{ readonly figures: WriterFigures; readonly acknowledged: readonly string[] }> {
  const acknowledged: string[] = [];
  const lastMs = puts.map(() => 0);
  let [onsetMs, counted, pauseMs, failedPuts, isOver] = [Infinity, 0, 0, 0, false];
  const notePause = (writer: number): void => {
    const nowMs = performance.now();
    pauseMs = Math.max(pauseMs, nowMs - Math.max(onsetMs, lastMs[writer] ?? 0));
    lastMs[writer] = nowMs;
  };
  const write = async (put: (typeof puts)[number], writer: number): Promise<void> => {
    let dueMs = performance.now() + (writer * periodMs) / puts.length;
    for (let number = 0; ; number++, dueMs = Math.max(dueMs + periodMs, performance.now())) {
      await pause(Math.max(0, dueMs - performance.now()));
      const key = `${writtenPrefix}${writer}-${number}`;
      const isAcknowledged = await put(key).catch(() => false);
      if (isOver) return;
      if (!isAcknowledged) {
        failedPuts++;
        continue;
      }
      acknowledged.push(key);
      notePause(writer);
      if (performance.now() >= onsetMs + 1_000 * settleSeconds) counted++;
    }
  };
  const rushEndMs = performance.now() + rushMs;
  await Promise.all(
    puts.map(async (put) => {
      for (let number = 0; performance.now() < rushEndMs; number++)
        await put(`warm/${number % 100}`);
    }),
  );
  for (const [writer, put] of puts.entries()) void write(put, writer);
  await pause(warmUpMs);
  onsetMs = performance.now();
  await Promise.all([pause(1_000 * seconds), onset()]);
  isOver = true;
  for (const writer of puts.keys()) notePause(writer);
  const offered = (puts.length * (performance.now() - onsetMs - 1_000 * settleSeconds)) / periodMs;
  return {
    acknowledged,
    figures: { share: counted / offered, pauseSeconds: pauseMs / 1_000, failedPuts },
  };
}
