/** The tasks of an issue tracker and its six queries, on kv and on PostgreSQL with `jsonb`. */

import { json, op, type Client, type FindQuery } from "../../../client/client.ts";
import { SeededRandom } from "../../../lab/world/random.ts";

interface Task {
  readonly org: string;
  readonly title: string;
  readonly status: string;
  readonly assignee: string;
  readonly labels: readonly string[];
  readonly priority: number;
  readonly created: number;
  readonly due: string;
}

/** The part of `pg` that is used here. */
export interface PgClient {
  connect(): Promise<void>;
  query(
    query: string | { name?: string; text: string; values: unknown[] },
  ): Promise<{ rows: Record<string, unknown>[] }>;
}

export interface Outcome {
  /** Equal for both stores. */
  readonly result: unknown;
  readonly scanned?: number;
}

export interface Query {
  readonly name: string;
  readonly kv: () => Promise<Outcome>;
  readonly postgres: () => Promise<Outcome>;
}

export const [org, pageSize] = ["acme", 20];
const statuses = ["todo", "doing", "review", "done"];
const labels = ["bug", "docs", "idea", "chore", "speed", "design", "test", "build", "safety", "ui"];
const taskBytes = 200;

function tasksOf(count: number): { key: string; value: Task }[] {
  const random = new SeededRandom(1);
  return Array.from({ length: count }, (_, at) => {
    const task = {
      org,
      title: `Task ${at}`,
      status: random.pick(statuses),
      assignee: `user-${random.below(20)}`,
      labels: [random.pick(labels)],
      priority: random.below(5),
      created: 1e12 + at,
      due: new Date(2e12 + 1_000 * random.below(1e7)).toISOString(),
    };
    const title = task.title + ".".repeat(taskBytes - JSON.stringify(task).length);
    // Like random ids, the keys are not in the order of any index.
    return { key: `${random.below(36 ** 6).toString(36)}-${at}`, value: { ...task, title } };
  });
}

/** Fills both stores with `count` tasks and the index of the page. */
export async function openTracker(kv: Client, db: PgClient, count: number) {
  const [prefix, table] = [`${count}/task/`, `tasks_${count}`];
  const tasks = kv.typed(json<Task>(), prefix);
  await db.query(`CREATE TABLE ${table} (key text COLLATE "C" PRIMARY KEY, value jsonb)`);
  const all = tasksOf(count);
  for (let first = 0; first < count; first += 500) {
    const part = all.slice(first, first + 500);
    await Promise.all(part.map(({ key, value }) => tasks.put(key, value)));
    await db.query({
      text: `INSERT INTO ${table} SELECT * FROM jsonb_to_recordset($1) AS (key text, value jsonb)`,
      values: [JSON.stringify(part)],
    });
  }

  async function createIndex(fields: ["org", "created"] | ["org", "assignee", "created"]) {
    await tasks.index(fields).create();
    const columns = fields.map((field) => `(value->'${field}')`).join();
    await db.query(`CREATE INDEX ON ${table} (${columns}, key)`);
    await db.query(`VACUUM ANALYZE ${table}`);
  }
  await createIndex(["org", "created"]);

  const sql = async (name: string, text: string) =>
    (await db.query({ name: `${count} ${name}`, text, values: [JSON.stringify(org)] })).rows;
  const ofOrg = `FROM ${table} WHERE value->'org' = $1`;
  const scanMax = Infinity;

  function page(name: string, query: FindQuery<Task>, clauses: string): Query {
    return {
      name,
      async kv() {
        const { items, scanned } = await tasks.findMany({ ...query, limit: pageSize, scanMax });
        return { result: items.map(({ key, value }) => ({ key, value })), scanned };
      },
      // One more row tells whether a further page exists.
      async postgres() {
        const rows = await sql(name, `SELECT * ${ofOrg} ${clauses} LIMIT ${pageSize + 1}`);
        return { result: rows.slice(0, pageSize) };
      },
    };
  }

  const [orderBy, newest] = [
    { created: "desc" },
    "ORDER BY value->'created' DESC, key DESC",
  ] as const;
  const assigned = { org, assignee: "user-7" };
  const isAssigned = `AND value->'assignee' = '"user-7"'`;
  const twoFilters = (name: string): Query =>
    page(
      name,
      { where: { ...assigned, labels: op.has("bug") }, orderBy },
      `${isAssigned} AND value->'labels' ? 'bug' ${newest}`,
    );
  const byStatus: Query = {
    name: "count by status",
    async kv() {
      const totals = await tasks.totals({ where: { org }, by: "status", scanMax });
      return { result: totals.map((each) => [each.value, each.count]), scanned: count };
    },
    async postgres() {
      const rows = await sql(
        "count",
        `SELECT value->'status' a, count(*)::int b ${ofOrg} GROUP BY 1 ORDER BY 1`,
      );
      return { result: rows.map(({ a, b }) => [a, b]) };
    },
  };
  const plainPage = page("page of 20", { where: { org }, orderBy }, newest);
  const index = tasks.index(["org", "created"]);

  return {
    prefix,
    plainPage,
    queries: [
      plainPage,
      page("one filter", { where: assigned, orderBy }, `${isAssigned} ${newest}`),
      twoFilters("two filters"),
      page(
        "order without an index",
        { where: { org }, orderBy: { due: "asc" } },
        "ORDER BY value->'due', key",
      ),
      byStatus,
    ],
    async indexAssignee(): Promise<Query> {
      await createIndex(["org", "assignee", "created"]);
      return twoFilters("two filters, one indexed");
    },
    listPage: async (): Promise<Outcome> => {
      const items = await index.list({ equals: [org], reverse: true, limit: pageSize }).toArray();
      return { result: items.map(({ key, value }) => ({ key, value })) };
    },
  };
}
