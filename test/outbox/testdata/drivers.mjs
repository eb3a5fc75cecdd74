// Inserts through Knex and postgres.js the rows that node_drivers_test.go expects.
import assert from "node:assert";
import knex from "knex";
import postgres from "postgres";
import { outbox } from "sealane";

// Not every driver finds a Unix socket in a URL, and one that does not would connect to its default address.
const [host, user, password, database] = process.argv.slice(2);
assert.ok(host.startsWith("/"));
const builder = knex({ client: "pg", connection: { host, port: 5432, user, password, database } });
const sql = postgres({ path: `${host}/.s.PGSQL.5432`, user, password, database });

for (const [name, pool, inTransaction] of [
  ["knex", builder, (work) => builder.transaction(work)],
  ["postgres.js", sql, (work) => sql.begin(work)],
]) {
  const message = {
    destination: "hook",
    payload: new Uint8Array([0, 255]),
    ordering_key: name,
    attributes: { a: "b?$1" },
    headers: { "x-tenant": "acme" },
    deliver_at: new Date("2030-01-02T05:04:05+02:00"),
  };
  await assert.rejects(outbox.insert(pool, message), /outside the transaction/);
  const undone = inTransaction(async (transaction) => {
    await outbox.insert(transaction, message);
    throw new Error("undone");
  });
  await assert.rejects(undone, /undone/);
  await inTransaction((transaction) => outbox.insert(transaction, message));
}
await assert.rejects(outbox.insert(undefined, { stream: "orders" }), /not one of node-postgres/);
await Promise.all([builder.destroy(), sql.end()]);
