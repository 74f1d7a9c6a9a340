/** The usual recipes of Redis, on kv. `docs/use/redis.md` explains them. Copy those that you need. */

import { connect } from "kv/client";

const kv = connect(["localhost:8001", "localhost:8002", "localhost:8003"]);

// ------------------------------------------------------------------ a session

const inOneHour = () => new Date(Date.now() + 3_600_000);

async function logIn(user) {
  const id = crypto.randomUUID();
  await kv.put(`login/${id}`, user, { expiresAt: inOneHour() });
  return id;
}
const visit = async (id) => (await kv.touch(`login/${id}`, inOneHour()))?.text();
const logOut = (id) => kv.delete(`login/${id}`);

// ------------------------------------------------------------------ a rate limit and a one-time code

async function isAllowed(name, maxPerMinute) {
  const { value } = await kv.incr(`rate/${name}`, 1, { ttl: "1m" });
  return value <= maxPerMinute;
}

async function storeCode(user, code) {
  await kv.put(`otp/${user}`, code, { expiresAt: Date.now() + 5 * 60_000 });
}

async function useCode(user, guess) {
  const key = `otp/${user}`;
  if (!(await isAllowed(key, 10))) return false;
  const use = kv.txn().when({ key, value: guess }).do({ op: "delete", key });
  return (await use.commit()).succeeded;
}

// ------------------------------------------------------------------ pub/sub

const publish = (channel, text) => kv.put(`channel/${channel}`, text);

async function subscribe(channel) {
  const key = `channel/${channel}`;
  const { revision } = await kv.txn().do({ op: "get", key }).commit();
  return kv.watch({ key, since: revision });
}

// ------------------------------------------------------------------ their use

const cookie = await logIn("ada");
console.log(await visit(cookie)); // ada
await logOut(cookie);
console.log(await visit(cookie)); // undefined
await storeCode("ada", "493817");
console.log(await useCode("ada", "493817"), await useCode("ada", "493817")); // true false
const news = await subscribe("news");
await publish("news", "hello");
for await (const message of news) {
  console.log(message.text()); // hello
  break;
}
