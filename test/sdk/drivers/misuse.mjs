// Checks mistakes and values that are particular to JavaScript.
// Arguments: a node's URL, a name to use, and the URL and the directory of a node with TLS.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { readFileSync } from "node:fs";
import { BatchError, Client } from "sealane";

const [url, name, tlsUrl, tlsDir] = process.argv.slice(2);
const client = new Client(url);
await client.applyStream(name, {});
await client.applySubscription(name, { stream: name });

assert.throws(() => new Client("127.0.0.1:7450"), /REST port/);
assert.throws(() => new Client(url, { apiKey: "slk_key" }), /need https/);
assert.doesNotThrow(() => new Client(url, { apiKey: "slk_key", allowPlaintext: true }));
assert.throws(() => new Client(url.replace("http", "https"), { apiKey: "slk_key\n" }), /line break/);
assert.throws(() => client.namespace(undefined), /not the name/);
await assert.rejects(client.deleteStream(".."), /not a name/);
await assert.rejects(client.getStream(`${name}/entries`), /not a name/);
await assert.rejects(client.publish({ stream: name, eventType2: "a" }), /not accepted.*eventType2/);
await assert.rejects(client.submit({ destination: name, deliver_at: new Date("soon") }), /deliver_at is an invalid/);
await assert.rejects(client.createOperation({ reason: "r", recover: { since: new Date("soon") } }), /recover.since is/);
await assert.rejects(client.publishBatch([{ stream: name }, { stream: name, payload: new Map() }]), /object Map/);
await assert.rejects(client.publish({ stream: name }, { signal: AbortSignal.abort() }), { name: "NotAcceptedError" });
await assert.rejects(client.consume(name, console.log, { concurrency: 0 }), /concurrency is 0/);
await assert.rejects(client.follow(name, console.log), /has type stream/);
await assert.rejects(client.publish({ stream: name, ordering_key: Number.NaN }), /ordering_key is NaN/);
await assert.rejects(client.applyStream(name, { retention_maxlen: Number.NaN }), /retention_maxlen is NaN/);
await assert.rejects(client.publish({ stream: name, attributes: new Map([["a", "b"]]) }), /object Map/);
await assert.rejects(client.applyStream(name, { labels: new Map([["a", "b"]]) }), /object Map/);
await assert.rejects(client.publish({ stream: name, idempotencyKey: "a", idempotency_key: "b" }), /same field/);
await assert.rejects(new Client(`${url}/v1`).publish({ stream: name }), /not accepted.*without \/v1/);
const withoutTls = tlsUrl.replace("https", "http");
await assert.rejects(new Client(withoutTls).getStream(name), { noEffect: true, message: /begin with https/ });
await client.consume(name, console.log, { signal: AbortSignal.abort() });

class Money {
  #cents = 5;
  get cents() {
    return this.#cents;
  }
}
const invalidMoment = { toJSON: () => null, valueOf: () => Number.NaN };
for (const [payload, start] of [
  [{ cents: Number.NaN }, "payload.cents is NaN"],
  [{ a: null, items: [{}, { cents: -1 / 0 }] }, "payload.items[1].cents is -Infinity"],
  [{ cents: Object(1 / 0) }, "payload.cents is Infinity"],
  [{ total: { toJSON: () => ({ cents: Number.NaN }) } }, "payload.total.cents is NaN"],
  [{ at: new Date("soon") }, "payload.at is an invalid date"],
  [{ at: invalidMoment }, "payload.at is an invalid date"],
  [{ a: [{ b: new Set([1]) }] }, "payload.a[0].b is [object Set]"],
  [{ order: Promise.resolve(1) }, "payload.order is [object Promise]"],
  [{ cause: new Error("lost") }, "payload.cause is [object Error]"],
  [{ pattern: /a/ }, "payload.pattern is [object RegExp]"],
  [{ total: new (class extends Money {})() }, "payload.total is an object with only getters"],
  [[1, undefined], "payload[1] is undefined"],
  [[Symbol.iterator], "payload[0] is a symbol"],
  [() => 1, "payload is a function"],
  [Number.NaN, "payload is NaN"],
]) {
  const named = (error) => error instanceof TypeError && error.message.startsWith(start);
  await assert.rejects(client.publish({ stream: name, payload }), named);
  await assert.rejects(client.publishBatch([{ stream: name }, { stream: name, payload }]), named);
  await assert.rejects(client.submit({ destination: name, payload }), named);
  await assert.rejects(client.submitBatch([{ destination: name, payload }]), named);
}

const everything = Uint8Array.from({ length: 256 }, (_, i) => i);
assert.equal((await client.publish({ stream: name, payload: everything })).entry_id, "0-1"); // nothing above was sent
const seen = [];
await client.consume(name, (d) => seen.push(d.payload), { limit: 1 });
assert.deepEqual(seen, [Buffer.from(everything)]);

const entries = Array.from({ length: 1005 }, (_, i) => ({ stream: name, payload: "x".repeat(i < 5 ? 900 << 10 : 1) }));
for (const [i, answer] of (await client.publishBatch(entries)).entries()) assert.equal(answer.entry_id, `0-${i + 2}`);
const listed = [];
for await (const entry of client.listEntries(name, { page_size: 500, omit_payload: true })) listed.push(entry.entry_id);
assert.equal(listed.length, 1006);

const lossless = { a: null, b: undefined, c: {}, d: new (class {})(), e: new Date(0), f: { toJSON: () => null } };
const { entry_id } = await client.publish({ stream: name, payload: lossless });
const stored = Buffer.from((await client.getEntry(name, entry_id)).entry.payload, "base64").toString();
assert.equal(stored, '{"a":null,"c":{},"d":{},"e":"1970-01-01T00:00:00.000Z","f":null}');

const other = `${name}-2`;
await client.applyStream(other, {});
await client.applySubscription(other, { stream: other, max_retries: 0 });
assert.equal((await client.publish({ stream: other, idempotencyKey: "mine" })).idempotency_key, "mine");

async function* generator() {
  yield;
}
for (const handler of [generator, () => generator(), async () => generator()]) {
  await assert.rejects(client.consume(other, handler), /generator/);
}

// The first of these gets the entry that the generators left.
const thrown = [Object.create(null), { code: 5 }, new Error("outer", { cause: new Error("inner") })];
await client.publishBatch([{ stream: other }, { stream: other }]);
const texts = [];
const recording = new Client(url, {
  fetch(address, init) {
    if (address.endsWith(":nack")) texts.push(JSON.parse(init.body).error);
    return fetch(address, init);
  },
});
const logger = { warn: (...parts) => parts.join(" ") }; // throws for an object without a prototype
await recording.consume(other, () => Promise.reject(thrown.shift()), { limit: 3, logger });
const described = ["[Object: null prototype] {}", "{ code: 5 }", "Error: outer; caused by Error: inner"];
assert.deepEqual(new Set(texts), new Set(described));

// While publishes fill all slots, others queue without doubt, and a consumer goes on.
await client.publish({ stream: other });
let open;
const gate = new Promise((resolve) => (open = resolve));
let held = 0;
const gated = new Client(url, {
  tryTimeout: 30_000,
  async fetch(address, init) {
    if (!address.endsWith(":batch")) return fetch(address, init);
    held++;
    await gate;
    return { status: 200, text: async () => '{"results": [{"published": {}}]}' };
  },
});
const burst = Array.from({ length: 200 }, () => gated.publish({ stream: other }, { timeout: 600_000 }));
await assert.rejects(gated.publish({ stream: other }, { timeout: 1 }), /not accepted.*behind other calls/);
await assert.rejects(gated.publish({ stream: other }, { signal: AbortSignal.timeout(1) }), /not accepted.*cancelled/);
await gated.consume(other, () => {}, { limit: 1 });
assert.equal(held, 64);
open();
await Promise.all(burst);
assert.equal(held, 200);

// A stop in an outage is clean if everything handled is stored.
await client.applySubscription(`${other}-log`, { stream: other, type: "event_store", position_update_interval: 1 });
const stop = new AbortController();
const failing = new Client(url, {
  timeout: 3_600_000,
  fetch(address, init) {
    if (address.endsWith(":read") && JSON.parse(init.body).owner_token) stop.abort();
    return stop.signal.aborted ? Promise.reject(new Error("outage")) : fetch(address, init);
  },
});
await failing.follow(`${other}-log`, () => {}, { signal: stop.signal, logger });

let connections = 0;
subscribe("http.client.response.finish", ({ request }) => (connections += request.reusedSocket ? 0 : 1));
const apiKey = readFileSync(`${tlsDir}/keys/submitter`, "utf8").trim();
const secured = new Client(tlsUrl, { apiKey, tls: { ca: readFileSync(`${tlsDir}/ca.pem`) }, tryTimeout: 30_000 });
await Promise.all(Array.from({ length: 300 }, () => secured.publish({ stream: "orders" })));
assert.ok(connections > 0 && connections <= 128, `${connections} connections`);

const mixed = [{ stream: name }, { stream: "nowhere" }, { stream: name }];
const batchError = await client.publishBatch(mixed).catch((error) => error);
assert.ok(batchError instanceof BatchError);
assert.match(batchError.message, /1 of 3 entries failed.*STREAM_NOT_FOUND/);
for (const results of [batchError.results, await client.publishBatch(mixed, { returnErrors: true })]) {
  assert.deepEqual(
    results.map((answer) => answer.name),
    [undefined, "NotAcceptedError", undefined],
  );
}
await assert.rejects(client.submitBatch([{ destination: "nowhere" }]), BatchError);

const at = Temporal.Instant.from("2020-01-02T03:04:05Z");
const timed = await client.publish({
  stream: name,
  payload: { at, day: Temporal.PlainDate.from("2020-01-02"), none: null },
});
const timedPayload = Buffer.from((await client.getEntry(name, timed.entry_id)).entry.payload, "base64").toString();
assert.equal(timedPayload, '{"at":"2020-01-02T03:04:05Z","day":"2020-01-02","none":null}');
const later = Temporal.Now.instant().add({ hours: 1 });
assert.ok((await client.publish({ stream: name, deliver_at: later, submit_by: later })).message_id);
