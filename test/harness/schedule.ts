/**
 * When each task of a run begins. Tests with real processes and timers often wait, and then leave a core idle.
 * Simulations and checks only compute, so one of them always runs beside the others:
 *
 *   job 1        the computing tasks, then the waiting ones that are left
 *   other jobs   the waiting tasks, then the computing ones that are left
 *
 * The longest files begin first, by the times in `times.tsv`.
 * The package and the released executables are built once for a run.
 */

export type RunTask = () => Promise<void>;

/** The tasks of each kind, in the order in which they begin. */
export interface TaskQueues {
  readonly waiting: readonly RunTask[];
  readonly computing: readonly RunTask[];
  /** These run first, one after the other. Nothing runs beside them. */
  readonly alone: readonly RunTask[];
}

/**
 * Three tasks keep two cores busy. With more, each cluster lives longer, and spends more processor time on its ticks and heartbeats.
 * The upper limit is for the disk and the memory, which all tasks share.
 */
export const jobsFor = (cores: number): number => Math.min(Math.ceil(1.5 * cores), 16);

async function drain(...queues: RunTask[][]): Promise<void> {
  for (const queue of queues) {
    for (let task = queue.shift(); task !== undefined; task = queue.shift()) await task();
  }
}

/** At most `jobs` tasks run at once. */
export async function runTasks(queues: TaskQueues, jobs: number): Promise<void> {
  const waiting = [...queues.waiting];
  const computing = [...queues.computing];
  await drain([...queues.alone]);
  const others = Array.from({ length: jobs - 1 }, () => drain(waiting, computing));
  await Promise.all([...others, drain(computing, waiting)]);
}
