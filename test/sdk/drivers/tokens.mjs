// Publishes from many callers while its token is renewed, and while the source fails. Usage: URL CA TOKEN_FILE
import assert from "node:assert";
import { readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Client } from "sealane";

const [url, ca, tokenFile] = process.argv.slice(2);
const tls = { ca: readFileSync(ca) };
let asked = 0;

async function token() {
  const number = ++asked;
  await setTimeout(50);
  if (number === 2) throw new Error("the provider is down");
  return readFileSync(tokenFile, "utf8");
}

async function publishUntilRenewed(client) {
  const first = (await client.getCaller()).name;
  while ((await client.getCaller()).name === first) await client.publish({ stream: "orders", payload: "x" });
}

for (const options of [{ tokenFile }, { token }]) {
  const client = new Client(url, { tls, ...options });
  await Promise.all(Array.from({ length: 4 }, () => publishUntilRenewed(client)));
}
assert(asked >= 3, `asked ${asked} times`);

const before = asked;
const client = new Client(url, { tls, token });
await Promise.all(Array.from({ length: 20 }, () => client.publish({ stream: "orders", payload: "x" })));
assert(asked - before < 10, `asked ${asked - before} times`);

const error = await new Client(url, { tls, token: () => "hunter2", timeout: 300 })
  .getCaller()
  .catch((caught) => caught);
assert(error.noEffect && !error.message.includes("hunter2"), error.message);
console.log(error.message);
