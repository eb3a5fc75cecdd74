// Makes the changes that change_insert_test.go expects, and prints their IDs. Arguments: a role and a row's ID.
import assert from "node:assert";
import pg from "pg";
import { outbox } from "sealane";

const [role, id] = process.argv.slice(2);
const db = new pg.Client({ connectionString: process.env.SEALANE_OUTBOX_DATABASE });
await db.connect();
await db.query(`BEGIN; SET ROLE ${role}`);
for (const change of [outbox.cancel, outbox.reschedule]) {
  for (const bad of ["", "0-1", undefined, 7]) {
    await assert.rejects(change(db, bad), { message: `id is "${bad}", want the UUID of an outbox row` });
  }
  for (const bad of ["evt_1", "msg_1"]) await assert.rejects(change(db, bad), /which is an event or message ID/);
}
await assert.rejects(outbox.reschedule(db, id, { delay: 5 }), /delay is not a known field/);
await assert.rejects(outbox.reschedule(db, id, { deliver_at: new Date("soon") }), /deliver_at is an invalid date/);
await assert.rejects(outbox.reschedule(db, id, { expire_at: "soon" }), /expire_at is "soon", want a time/);
for (const time of [new Date(), Date.now()]) await assert.rejects(outbox.reschedule(db, id, time), /want an object/);

console.log(await outbox.cancel(db, id));
const times = { deliver_at: new Date("2020-02-02T05:04:05+02:00"), expire_at: "2021-01-02T03:04:05Z" };
console.log(await outbox.reschedule(db, id.toUpperCase(), times));
console.log(await outbox.reschedule(db, id));
await db.query("COMMIT");
await db.end();
