// Inserts the rows that sdk_test.go expects.
import assert from "node:assert";
import pg from "pg";
import { outbox } from "sealane";

const pool = new pg.Pool({ connectionString: process.env.SEALANE_OUTBOX_DATABASE });
await assert.rejects(outbox.insert(pool, { stream: "orders" }), /outside the transaction/);

const db = await pool.connect();
await db.query("BEGIN");
await outbox.insert(db, { stream: "orders", payload: "undone" });
await db.query("ROLLBACK; BEGIN");
for (const namespace of ["", undefined, null]) {
  await assert.rejects(outbox.insert(db, { namespace, stream: "orders" }), /want a customer's name/);
}
await outbox.insert(db, {
  id: "7D444840-9DC0-41D1-B245-5FFDCE74FAD2",
  namespace: "acme",
  destination: "hook",
  payload: new Uint8Array([1, 0, 255]).subarray(1),
  content_type: "image/png",
  ordering_key: "k",
  attributes: { a: "b" },
  headers: { "x-tenant": "acme" },
  traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
  tracestate: "state",
  deliver_at: new Date("2020-01-02T05:04:05+02:00"),
  expire_at: "2021-01-02T03:04:05Z",
});
await outbox.insert(db, {
  stream: "orders",
  origin_stream: "shop",
  payload: "é'%s",
  deliver_at: "2020-01-02T03:04:05Z",
});
const versions = { "paid.v2": { n: 1 }, "paid.v3": new Uint8Array([0, 255]) };
await outbox.insert(db, { namespace: "acme", stream: "orders", event_type: "paid", versions });
await db.query("COMMIT");
db.release();
await pool.end();
