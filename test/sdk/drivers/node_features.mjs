// Checks the client beside what else a Node program has: CommonJS, loggers, OpenTelemetry, proxies and tests.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
import { context, createTraceState, ROOT_CONTEXT, trace } from "@opentelemetry/api";
import pino from "pino";
import * as sealane from "sealane";
import { newDelivery, startDev } from "sealane/testing";

const { Client, RetryAfter, withNumbers } = sealane;
const dev = await startDev();
const { client, url } = dev;

async function group(name, payloads, definition = {}) {
  await client.applyStream(name, {});
  await client.applySubscription(name, { stream: name, circuit: { disabled: true }, ...definition });
  await client.publishBatch(payloads.map((payload) => ({ stream: name, payload })));
}

async function bothForms() {
  const required = createRequire(import.meta.url)("sealane");
  // A first try that timed out on a busy machine would make the error a MaybeAcceptedError.
  const patient = new required.Client(url, { tryTimeout: 30_000 });
  await assert.rejects(patient.publish({ stream: "none" }), sealane.NotAcceptedError);
  const forBundlers = await import("./node_modules/sealane/dist/module/index.js");
  assert.deepEqual(Object.keys(forBundlers), Object.keys(required).sort());
  assert.equal(forBundlers.version, createRequire(import.meta.url)("sealane/package.json").version);
}

async function platform() {
  await client.applyPlatform({ event_types: [{ name: "invoice.paid", example: "{}" }] });
  assert.ok((await client.applyPlatform(await client.getPlatform(), { if_version: 1 })).unchanged);
  await client.createNamespace({ name: "acme", reason: "test", streams: ["events"] });
  const acme = client.namespace("acme");
  const published = await acme.publish({ stream: "events", event_type: "invoice.payed" });
  assert.match(published.warnings[0], /the nearest is "invoice.paid"/);
  assert.equal((await client.findEvent(published.event_id)).namespace, "acme");
  assert.equal((await client.deletePlatform()).unchanged, false);
}

async function loggers() {
  await group("logs", ["a", "b"], { max_retries: 0 });
  const lines = [];
  const fail = () => Promise.reject(new Error("no stock"));
  await client.consume("logs", fail, { limit: 1, logger: pino({}, { write: (line) => lines.push(JSON.parse(line)) }) });
  await client.consume("logs", fail, { limit: 1, logger: { warn: (msg) => lines.push({ msg }) } });
  assert.match(lines[0].err.stack, /no stock\n +at /);
  for (const { msg } of [lines[0], lines[1]]) assert.match(msg, /the handler failed.*no stock/);
}

async function warnings() {
  const seen = [];
  process.on("warning", (warning) => seen.push(warning.message));
  await group("warnings", ["a"]);
  await new Client(url, { timout: 1 }).getStream("warnings", {}, { singal: 1 });
  await client.consume("warnings", () => {}, { limit: 1, concurency: 2 });
  assert.match(seen.join("\n"), /^.*option timout.*\n.*option singal.*\n.*option concurency.*$/);
}

async function delays() {
  const wrong = ["30", 30n, "soon", Symbol("soon"), {}, null];
  await group("delays", wrong.map(String), { max_retries: 0 });
  const sent = [];
  const recording = new Client(url, {
    fetch(address, init) {
      const { delay, receipts } = JSON.parse(address.endsWith(":nack") ? init.body : '{"receipts": []}');
      sent.push(...receipts.map(() => delay ?? "none"));
      return fetch(address, init);
    },
  });
  await recording.consume("delays", () => Promise.reject(new RetryAfter(wrong.pop())), {
    limit: 6,
    logger: { warn() {} },
  });
  assert.equal(sent.sort().join(), "0.030s,0.030s,none,none,none,none");
}

async function traces() {
  await group("traces", []);
  const span = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceFlags: 1, traceState: createTraceState("k=v") };
  let active = ROOT_CONTEXT;
  context.setGlobalContextManager({ active: () => active });
  const own = `00-${"c".repeat(32)}-${"d".repeat(16)}-00`;
  active = trace.setSpanContext(ROOT_CONTEXT, span);
  const first = client.publishBatch([{ stream: "traces" }, { stream: "traces", traceparent: own }]);
  active = ROOT_CONTEXT;
  await first;
  active = trace.setSpanContext(ROOT_CONTEXT, { ...span, traceId: "0".repeat(32) }); // a node would refuse it
  const second = client.publish({ stream: "traces" });
  active = ROOT_CONTEXT;
  await second;
  const seen = [];
  await client.consume("traces", (d) => seen.push(`${d.traceparent} ${d.tracestate}`), { limit: 3 });
  assert.deepEqual(seen, [`00-${span.traceId}-${span.spanId}-01 k=v`, `${own} `, " "]);
}

async function numbers() {
  await group("numbers", ["a"], { attributes: { lag: "3" } });
  const subscription = await client.getSubscription("numbers");
  const { totals, attributes } = withNumbers(subscription);
  assert.deepEqual([subscription.totals.acked, totals.acked, attributes], ["0", 0, { lag: "3" }]);
}

async function foreignSuccess() {
  const proxied = new Client(url, { fetch: async () => ({ status: 200, text: async () => '{"ok": true}' }) });
  await assert.rejects(proxied.applyStream("foreign", {}), { noEffect: false, message: /not one to this request/ });
}

// Node reads the variables only at its start, so this fetch fails as one that follows them.
async function proxies(closed) {
  const original = fetch;
  process.env.HTTP_PROXY = closed;
  globalThis.fetch = (_, init) => original(closed, init);
  await assert.rejects(new Client(url, { timeout: 500 }).getCluster(), /the proxy 127.0.0.1:\d+ of HTTP_PROXY failed/);
  await new Client(url, { useProxy: false }).getCluster();
  globalThis.fetch = original;
}

// Started together, these would be resumed together, and block the event loop for longer than a lease.
async function waitThenBlock() {
  await group("blocking", Array(32).fill("x"), { lease: "3s", messages_per_tick: 32 });
  const lost = [];
  let calls = 0;
  const handler = async () => {
    calls++;
    await setTimeout(10);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 110);
  };
  await client.consume("blocking", handler, {
    concurrency: 50,
    limit: 32,
    onError: (error) => lost.push(error.message),
  });
  const { totals } = await client.getSubscription("blocking");
  assert.deepEqual([calls, lost, totals.leases_ended], [32, [], "0"]);
}

async function fullConcurrency() {
  await group("many", Array(40).fill("x"));
  let waiting = 40;
  let open;
  const all = new Promise((resolve) => (open = resolve));
  await client.consume("many", () => (--waiting ? all : open()), { concurrency: 40, limit: 40 });
}

const isUp = (address) =>
  fetch(`${address}/healthz`).then(
    () => true,
    () => false,
  );

async function helpers() {
  assert.equal(newDelivery({ expire_at: new Date(0) }).expire_at, "1970-01-01T00:00:00.000Z");
  const delivery = newDelivery({ payload: { id: 1 }, attempt: 2, signal: AbortSignal.abort() });
  assert.deepEqual([delivery.json(), delivery.redelivered, delivery.signal.aborted], [{ id: 1 }, true, true]);
  await assert.rejects(startDev({ binary: "./missing" }), /missing.*SEALANE_TEST_BINARY/);
  await assert.rejects(startDev({ args: ["--wrong"] }), /did not start.*--wrong/s);
  const replaced = await startDev({ args: ["--http-addr", "localhost:0"] });
  assert.ok(await isUp(replaced.url));
  await replaced.stop();

  const program =
    'require("sealane/testing").startDev().then((dev) => { console.log(dev.url); process.stdin.resume(); })';
  const runner = spawn(process.execPath, ["-e", program]);
  const address = String(await once(runner.stdout, "data")).trim();
  assert.ok(await isUp(address));
  runner.kill("SIGKILL");
  while (await isUp(address)) await setTimeout(20);
}

await Promise.all(
  [bothForms, loggers, warnings, delays, numbers, foreignSuccess, fullConcurrency, helpers].map((f) => f()),
);
for (const alone of [traces, waitThenBlock, platform]) await alone();
await proxies(process.argv[2]);
await dev.stop();
assert.equal(await isUp(url), false);
