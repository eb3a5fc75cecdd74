// Gives the same values to insert and to publish or submit. Arguments: a node's URL, and the path of values.json.
import assert from "node:assert";
import { readFileSync } from "node:fs";
import pg from "pg";
import { Client, outbox } from "sealane";

const client = new Client(process.argv[2]);
const values = JSON.parse(readFileSync(process.argv[3], "utf8"));
const past = new Date("2020-01-02T03:04:05Z");
const taken = [
  { attributes: { at: past, unset: undefined }, ordering_key: { toJSON: () => "k" }, unknown: undefined },
  { deliver_at: past, expire_at: undefined, payload: new Uint8Array([0, 255]) },
  { deliver_at: Temporal.Instant.from("2020-01-02T03:04:05.123456789Z") },
  { deliver_at: Temporal.ZonedDateTime.from("2020-01-02T03:04:05[Europe/Paris]") },
];
const refused = [
  { attributes: { a: Number.NaN } },
  { attributes: { a: 1n } },
  { attributes: new Map([["a", "b"]]) },
  { payload: { n: 1 / 0 } },
  { namespace: undefined },
  { deliver_at: new Date("soon") },
  { deliver_at: Temporal.PlainDateTime.from("2020-01-02T03:04:05") },
];

const withTarget = (fields) => (fields.destination ? fields : { stream: "orders", ...fields });
const send = (fields) => (fields.destination ? client.submit(fields) : client.publish(fields));
const refusal = (call, fields) =>
  call.then(
    () => assert.fail(`took ${JSON.stringify(fields)}`),
    (error) => error.message.split("known here")[0],
  );

const db = new pg.Client({ connectionString: process.env.SEALANE_OUTBOX_DATABASE });
await db.connect();
await db.query("BEGIN; SET TimeZone = 'Asia/Tokyo'; SET DateStyle = 'ISO, DMY'");
for (const fields of [...values.refused, ...refused].map(withTarget)) {
  const ofInsert = await refusal(outbox.insert(db, fields), fields);
  const ofPublish = await refusal(send(fields), fields);
  assert.ok(ofPublish.includes(ofInsert), `insert: ${ofInsert}\npublish: ${ofPublish}`);
}

for (const fields of [...values.taken, ...taken].map(withTarget)) {
  await send({ ...fields, idempotency_key: `like-${await outbox.insert(db, fields)}` });
}

// A node shows how it has read a time only if that time is ahead.
const year = String(new Date().getUTCFullYear() + 1);
for (const text of values.times) {
  const fields = { destination: "hook", expire_at: text.replace("2020", year) };
  const id = await outbox.insert(db, fields);
  const { rows } = await db.query("SELECT expire_at FROM sealane_outbox WHERE id = $1", [id]);
  const { message } = await client.getMessage((await send(fields)).message_id);
  assert.deepStrictEqual([text, rows[0].expire_at], [text, new Date(message.expire_at)]);
}
await db.query("COMMIT");
await db.end();
