// Inserts through each library that the arguments name. Whatever else a library tries, it commits just one row, whose
// ordering key is the library's name, and one row each that reschedules and cancels that row.
import assert from "node:assert";
import { once } from "node:events";
import { connect } from "node:net";
import { outbox } from "sealane";

// Not every driver finds a Unix socket in a URL, and one that does not would connect to its default address.
const [host, user, password, database, ...names] = process.argv.slice(2);
assert.ok(host.startsWith("/"));
const settings = { host, port: 5432, user, password, database };
const path = `${host}/.s.PGSQL.5432`;

const load = async (name) => (await import(name)).default;
const someId = "7d444840-9dc0-41d1-b245-5ffdce74fad2";
const times = { deliver_at: new Date("2020-02-02T05:04:05+02:00"), expire_at: "2021-01-02T03:04:05Z" };

async function refuses(handle, message, error = /outside the transaction/) {
  await assert.rejects(outbox.insert(handle, message), error);
  await assert.rejects(outbox.reschedule(handle, someId), error);
  await assert.rejects(outbox.cancel(handle, someId), error);
}

async function change(transaction, id) {
  await outbox.reschedule(transaction, id, times);
  await outbox.cancel(transaction, id);
}

async function rollBackAndCommit(inTransaction, message) {
  const undone = inTransaction(async (transaction) => {
    await change(transaction, await outbox.insert(transaction, message));
    throw new Error("undone");
  });
  await assert.rejects(undone, /undone/);

  // The rollback is sent while the insert is under way.
  let racing;
  const raced = inTransaction(async (transaction) => {
    racing = Promise.allSettled([outbox.insert(transaction, message)]);
    throw new Error("undone");
  });
  await assert.rejects(raced, /undone/);
  await racing;

  await inTransaction(async (transaction) => change(transaction, await outbox.insert(transaction, message)));
}

async function refusesEnded(inTransaction, message) {
  let ended;
  await inTransaction(async (transaction) => {
    ended = transaction;
  });
  await refuses(ended, message, /outside the transaction|has ended|complete|released|Querying/);
}

/** Returns a function that runs work between BEGIN and its COMMIT or ROLLBACK. */
function byHand(run, handle) {
  return async (work) => {
    await run("BEGIN");
    try {
      await work(handle);
    } catch (error) {
      await run("ROLLBACK");
      throw error;
    }
    await run("COMMIT");
  };
}

async function throughPool(pool, message, wrap = (handle) => handle) {
  await refuses(wrap(pool), message);
  const client = await pool.connect();
  await refuses(wrap(client), message);
  await rollBackAndCommit(
    byHand((text) => client.query(text), wrap(client)),
    message,
  );
  client.release();
  await pool.end();
}

const libraries = {
  async pg(message) {
    const pg = await load("pg");
    await throughPool(new pg.Pool(settings), message);
  },

  async "pg-wrapper"(message) {
    const pg = await load("pg");
    const wrap = (handle) => ({ query: (text, values) => handle.query(text, values) });
    await throughPool(new pg.Pool(settings), message, wrap);
  },

  async "pg-autocommit"(message) {
    const pg = await load("pg");
    const client = new pg.Client(settings);
    await client.connect();
    await refuses(client, message);

    // The client still reports a transaction while its ROLLBACK is under way.
    await client.query("BEGIN");
    await Promise.all([client.query("ROLLBACK"), refuses(client, message)]);

    // A BEGIN that is under way counts.
    const [, id] = await Promise.all([client.query("BEGIN"), outbox.insert(client, message)]);
    await change(client, id);
    await client.query("COMMIT");
    await client.end();
  },

  async knex(message) {
    const knex = (await load("knex"))({ client: "pg", connection: { ...settings } });
    await refuses(knex, message);
    await refusesEnded((work) => knex.transaction(work), message);
    await rollBackAndCommit((work) => knex.transaction(work), message);
    await knex.destroy();
  },

  async "postgres.js"(message) {
    const sql = (await load("postgres"))({ path, user, password, database });
    await refuses(sql, message);
    await refusesEnded((work) => sql.begin(work), message);
    await rollBackAndCommit((work) => sql.begin(work), message);
    await sql.end();
  },

  async "postgres.js-reserved"(message) {
    const sql = (await load("postgres"))({ path, user, password, database });
    const reserved = await sql.reserve();
    await refuses(reserved, message);
    await rollBackAndCommit(
      byHand((text) => reserved.unsafe(text), reserved),
      message,
    );
    reserved.release();
    await sql.end();
  },

  async typeorm(message) {
    const { DataSource } = await import("typeorm");
    const source = await new DataSource({ type: "postgres", ...settings, username: user }).initialize();
    await refuses(source, message);
    await refuses(source.manager, message);
    await refusesEnded((work) => source.transaction(work), message);
    await rollBackAndCommit((work) => source.transaction(work), message);
    await source.destroy();
  },

  async "pg-promise"(message) {
    const db = (await load("pg-promise"))()({ ...settings });
    await refuses(db, message);
    await db.task((task) => refuses(task, message));
    await refusesEnded((work) => db.tx(work), message);
    await rollBackAndCommit((work) => db.tx(work), message);
    await db.$pool.end();
  },

  // Both of Neon's transports are redirected: HTTP to a function, and WebSocket to a local proxy for PostgreSQL.
  async neon(message) {
    const { neon, neonConfig, Pool } = await import("@neondatabase/serverless");
    const { WebSocket, WebSocketServer, createWebSocketStream } = await import("ws");
    const proxy = new WebSocketServer({ host: "127.0.0.1", port: 0 });
    await once(proxy, "listening");
    proxy.on("connection", (socket) => {
      const stream = createWebSocketStream(socket).on("error", () => {}); // the driver closes without waiting
      stream.pipe(connect(path)).pipe(stream);
    });
    const address = `127.0.0.1:${proxy.address().port}`;
    Object.assign(neonConfig, {
      fetchEndpoint: `http://${address}`,
      fetchFunction: () => assert.fail("neon() sent a statement"),
      webSocketConstructor: WebSocket,
      wsProxy: () => address,
      useSecureWebSocket: false,
      pipelineConnect: false,
    });
    const url = `postgres://${user}:${password}@${address}/${database}`;
    const sql = neon(url);
    await assert.rejects(outbox.insert(sql, message), /pass a Client of Neon/);
    if (sql.unsafe) await assert.rejects(outbox.insert({ unsafe: sql.unsafe }, message), /may never run/);
    await throughPool(new Pool({ connectionString: url }), message);
    proxy.close();
  },
};

for (const name of names) {
  await libraries[name]({
    destination: "hook",
    payload: new Uint8Array([0, 255]),
    ordering_key: name,
    attributes: { a: "b?$1" },
    headers: { "x-tenant": "acme" },
    deliver_at: new Date("2020-01-02T05:04:05+02:00"),
  });
}

const message = { stream: "orders" };
await assert.rejects(outbox.insert(undefined, message), /not one of node-postgres/);
await assert.rejects(outbox.insert({ query: {} }, message), /not one of node-postgres/); // the shape of Drizzle
await assert.rejects(outbox.insert({ query: () => ({ run() {} }) }, message), /may never run/);
await assert.rejects(outbox.insert(undefined, { ...message, payload: { cents: NaN } }), /payload.cents is NaN/);
await assert.rejects(outbox.insert(undefined, { ...message, attributes: new Map() }), /attributes is .object Map/);
