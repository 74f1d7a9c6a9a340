/** The works with jobs: adding and doing them, their results, their records and their groups. */

import type { Task, Way, Work } from "./task.ts";

const queueOf = ({ kv, name }: Task) => kv.jobs(name);
const pathOf = ({ name }: Task, rest = ""): string => `jobs/${name}${rest}`;
const addAll = (task: Task, options: { readonly group?: string } = {}) =>
  task.atOnce(() => queueOf(task).add(task.value, options));

/** `groupOf` returns the fields that give a job its group. */
function addAndDo(suffix: string, groupOf: (at: number) => { group?: string }) {
  const add: Way = (task, at) => queueOf(task).add(task.value, groupOf(at));
  const flagsOf = (at: number): string[] =>
    Object.entries(groupOf(at)).flatMap(([name, value]) => [`--${name}`, value]);
  return {
    [`add${suffix}`]: {
      library: add,
      HTTP: (task, at) => task.ask("POST", pathOf(task), { value: task.value, ...groupOf(at) }),
      words: (task, at) => ["job", "add", task.name, task.value, ...flagsOf(at)],
    },
    [`do${suffix}`]: {
      before: add,
      library: (task) => doJob(task),
      async HTTP(task) {
        const path = pathOf(task, "/take");
        const { job } = await task.ask<{ job: { token: string } }>("POST", path, {});
        await task.ask("DELETE", pathOf(task, `/${job.token}`));
      },
      commands: (task) => task.run(["job", "take", task.name, "--", "cat"]),
    },
  } satisfies Record<string, Work>;
}

async function doJob(task: Task, options?: { readonly result: string }): Promise<void> {
  const job = await queueOf(task).take();
  if (job === undefined) throw new Error("no job is due");
  await job.finish(options);
}

/** Leaves a result. */
async function endJob(task: Task): Promise<void> {
  await queueOf(task).add(task.value, { id: "one", keep: "1h" });
  await doJob(task, { result: task.value });
}

async function endAll(task: Task): Promise<void> {
  await task.atOnce((id) => queueOf(task).add(task.value, { id }));
  let left = task.count;
  const worker = queueOf(task).work(async () => void (--left === 0 && (await worker.stop())), {
    concurrency: 64,
  });
  await worker;
}

/** From `add` to the result. The worker uses the library, whichever interface waits. */
function addToResult(steps: number): Work {
  const startWorker = (task: Task): Promise<void> =>
    task.open(() => {
      const worker = queueOf(task).work(async (job) => {
        for (let at = 0; at < steps; at++) await job.step(`step ${at}`, () => task.value);
        return task.value;
      });
      task.defer(() => worker.stop());
    });
  return {
    before: startWorker,
    library: async (task) => (await queueOf(task).add(task.value, { keep: "1h" })).result(),
    async HTTP(task) {
      const job = { value: task.value, keep: "1h" };
      const { id } = await task.ask<{ id: string }>("POST", pathOf(task), job);
      await task.ask("GET", pathOf(task, `/job?id=${id}&wait=1m`));
    },
  };
}

const group = "customer";
const addToGroup = (task: Task) => addAll(task, { group });

export const jobWorks: Record<string, Work> = {
  ...addAndDo("", () => ({})),
  ...addAndDo("-in-group", (at) => ({ group: `customer${at % 10}` })),
  "load-jobs": {
    kind: "bulk",
    library: (task) => addAll(task),
    HTTP: (task) => task.atOnce(() => task.ask("POST", pathOf(task), { value: task.value })),
  },
  "list-jobs": {
    kind: "bulk",
    setUp: addAll,
    library: (task) => Array.fromAsync(queueOf(task).list("due")),
    HTTP: (task) => task.readPages(pathOf(task, "/list?state=due&limit=1000")),
    words: ({ name }) => ["job", "list", name, "--state", "due"],
  },
  "queue-status": {
    kind: "control",
    setUp: addAll,
    library: (task) => queueOf(task).status(),
    HTTP: (task) => task.ask("GET", pathOf(task, "/status")),
    words: ({ name }) => ["job", "status", name],
  },
  "add-to-result": addToResult(0),
  "steps-to-result": addToResult(10),
  result: {
    setUp: endJob,
    library: (task) => queueOf(task).result("one"),
    HTTP: (task) => task.ask("GET", pathOf(task, "/job?id=one&wait=1m")),
    words: ({ name }) => ["job", "get", name, "one", "--only-result"],
  },
  "list-records": {
    kind: "bulk",
    setUp: endAll,
    library: (task) => Array.fromAsync(queueOf(task).list("finished")),
    HTTP: (task) => task.readPages(pathOf(task, "/records?state=finished&limit=1000")),
    words: ({ name }) => ["job", "list", name, "--state", "finished"],
  },
  "find-record": {
    kind: "bulk",
    setUp: endAll,
    library: (task) => Array.fromAsync(queueOf(task).list("finished", { id: "0" })),
    HTTP: (task) => task.readPages(pathOf(task, "/records?state=finished&id=0")),
    words: ({ name }) => ["job", "list", name, "--state", "finished", "--id", "0"],
  },
  rerun: {
    // A record leaves out a value above 64 KiB, and such a job cannot run again.
    kind: "control",
    async before(task, id) {
      await queueOf(task).add(task.value, { id });
      await queueOf(task).cancel(id);
    },
    library: (task, id) => queueOf(task).rerun(id),
    HTTP: (task, id) => task.ask("POST", pathOf(task, "/rerun"), { id: String(id) }),
    words: ({ name }, id) => ["job", "rerun", name, String(id)],
  },
  "group-status": {
    kind: "control",
    setUp: addToGroup,
    library: (task) => queueOf(task).group(group).status(),
    HTTP: (task) => task.ask("GET", pathOf(task, `/group?group=${group}`)),
    words: ({ name }) => ["job", "group", name, group],
  },
  "pause-group": {
    kind: "control",
    library: (task, at) => queueOf(task).group(`${group}${at}`).pause(),
    HTTP: (task, at) => task.ask("POST", pathOf(task, `/pause?group=${group}${at}`)),
    words: ({ name }, at) => ["job", "pause", name, "--group", `${group}${at}`],
  },
  "limit-group": {
    kind: "control",
    library: (task, at) => queueOf(task).group(`${group}${at}`).limit({ max: 5, per: "1s" }),
    HTTP: (task, at) =>
      task.ask("PUT", pathOf(task, `/limit?group=${group}${at}`), { max: 5, per: "1s" }),
    words: ({ name }, at) => ["job", "limit", name, "5", "1s", "--group", `${group}${at}`],
  },
  "list-groups": {
    kind: "control",
    setUp: (task) => task.atOnce((item) => queueOf(task).group(`${group}${item}`).pause()),
    library: (task) => Array.fromAsync(queueOf(task).groups()),
    HTTP: (task) => task.readPages(pathOf(task, "/groups?limit=1000")),
    words: ({ name }) => ["job", "groups", name],
  },
  "list-group": {
    kind: "bulk",
    setUp: addToGroup,
    library: (task) => Array.fromAsync(queueOf(task).group(group).list("due")),
    HTTP: (task) => task.readPages(pathOf(task, `/list?state=due&group=${group}&limit=1000`)),
    words: ({ name }) => ["job", "list", name, "--state", "due", "--group", group],
  },
  // A deletion reads the whole queue, so each call has its own queue, with one job.
  "delete-group": {
    before: ({ kv, name, value }, at) => kv.jobs(`${name}-${at}`).add(value, { group }),
    library: ({ kv, name }, at) => kv.jobs(`${name}-${at}`).group(group).delete(),
    async HTTP(task, at) {
      const path = pathOf(task, `-${at}/group?group=${group}`);
      for (let rest = ""; ;) {
        const { more, after } = await task.ask<{ more: boolean; after: string }>(
          "DELETE",
          path + rest,
        );
        if (!more) return;
        rest = `&after=${encodeURIComponent(after)}`;
      }
    },
    words: ({ name }, at) => ["job", "delete-group", `${name}-${at}`, group],
  },
};
