/**
 * When each task of a run begins. Tests with real processes and timers often wait, and then leave a core idle.
 * Simulations and checks only compute, so one of them always runs beside the others:
 *
 *   job 1        the fillers, the computing tasks, then the waiting ones that are left
 *   other jobs   the waiting tasks, then the computing ones and the fillers that are left
 *
 * The longest files begin first, by the times in `times.tsv`. Copy `test-times.tsv` over it after `.ci/run` if they have changed
 * much. The package and the released executables are built once for a run. Short files and `test/recorded` turn off the
 * optimizing compilers of Bun, which do not pay in a short process.
 */

export type RunTask = () => Promise<void>;

/** The tasks of each kind, in the order in which they begin. */
export interface TaskQueues {
  readonly waiting: readonly RunTask[];
  readonly computing: readonly RunTask[];
  /** These run first, one after the other. Only a filler runs beside them. */
  readonly alone: readonly RunTask[];
  /** Computing tasks of so low a priority that they use little more than idle cores. */
  readonly fillers: readonly RunTask[];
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
  const fillers = [...queues.fillers];
  const alone = drain([...queues.alone]);
  if (jobs === 1) await alone;
  const first = async (): Promise<void> => {
    await drain(fillers);
    await alone;
    await drain(computing, waiting);
  };
  const other = async (): Promise<void> => {
    await alone;
    await drain(waiting, computing, fillers);
  };
  await Promise.all([first(), ...Array.from({ length: jobs - 1 }, other)]);
}
