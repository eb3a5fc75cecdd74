// Drives the TypeScript client. See ../driver_test.go.
import { existsSync, readFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import * as sealane from "sealane";

const emit = (event) => writeSync(1, `${JSON.stringify(event)}\n`);

function connect(c) {
  const read = (path) => (path ? readFileSync(path) : undefined);
  const tls = c.ca ? { ca: read(c.ca), cert: read(c.cert), key: read(c.key) } : undefined;
  const timeouts = { timeout: c.timeout * 1000, tryTimeout: c.try_timeout * 1000 };
  const client = new sealane.Client(c.urls, { ...timeouts, apiKey: c.api_key, tls });
  return c.namespace ? client.namespace(c.namespace) : client;
}

function report(answer, payload) {
  const { idempotency_key: key, reason, field, deduplicated, message, message_id } = answer;
  const event_id = message_id && answer.event_id;
  if (answer instanceof sealane.MaybeAcceptedError) emit({ event: "maybe", key, reason, message, payload });
  else if (answer instanceof sealane.NotAcceptedError) emit({ event: "refused", reason, field, message, payload });
  else if (answer instanceof Error) throw answer;
  else if (answer.entry_id === undefined) emit({ event: "accepted", id: message_id, key, deduplicated, payload });
  else emit({ event: "accepted", id: answer.entry_id, message_id, event_id, key, deduplicated, payload });
}

function handled(d) {
  emit({
    event: "handled",
    id: d.entry_id,
    payload: d.payload.toString(),
    message_id: d.message_id,
    attempt: d.attempt,
    expire_at: d.expire_at && Date.parse(d.expire_at) / 1000,
    versions: Object.entries(d.versions)
      .map(([name, payload]) => `${name}=${payload}`)
      .sort()
      .join(" "),
    withdrawn: d.withdrawn,
  });
}

async function act(c, d) {
  handled(d);
  const [word] = d.payload.toString().split(" ");
  if (word === "hold") {
    while (!existsSync(c.gate) && !d.signal.aborted) await setTimeout(20);
    if (d.signal.aborted) emit({ event: "lost", id: d.entry_id });
  }
  if (word === "hang") await new Promise(() => {});
  if (word === "block") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
  if (word === "wrong" && d.attempt === 1) throw new sealane.RetryAfter("soon");
  if (word === "fail" && d.attempt <= 1 && !existsSync(c.gate)) throw new Error(`out of ${"é".repeat(300)}`);
  if (word === "later" && d.attempt === 1) throw new sealane.RetryAfter(0);
  if (word === "busy" && d.attempt === 1) throw new sealane.NotHandled();
  if (word === "permanent") throw new sealane.Permanent("no such order");
  if (word === "skip") throw new sealane.Skip("not for us");
}

function workerOptions(c) {
  const { until_idle: untilIdle, handler_timeout, stop_timeout, ...options } = c.options ?? {};
  const hook = (event) => {
    emit(event);
    throw new Error("from a hook");
  };
  if (c.hooks) {
    options.onError = (error, d) => hook({ event: "error", id: d?.entry_id, message: String(error) });
    options.onHealth = async ({ healthy, error }) => hook({ event: "health", healthy, message: error?.message });
  }
  const time = (seconds) => seconds && seconds * 1000;
  return { ...options, untilIdle, handlerTimeout: time(handler_timeout), stopTimeout: time(stop_timeout) };
}

async function settle(client, { name, count }) {
  const all = [];
  while (all.length < count) all.push(...(await client.read(name, { count })).deliveries);
  const receiptsOf = (payload) => all.filter((d) => atob(d.payload) === payload).map((d) => d.receipt);
  for (const d of all) handled(new sealane.Delivery(d));
  const responses = [
    await client.extend(name, { receipts: all.map((d) => d.receipt) }),
    await client.nack(name, { receipts: receiptsOf("nack") }),
    await client.ack(name, { receipts: [...receiptsOf("ack"), "wrong"] }),
  ];
  for (const { ok, error } of responses.flatMap((response) => response.results)) {
    if (!ok) emit({ event: "refused", reason: error.details[0].reason });
  }
}

async function commit(client, { name, count }) {
  let page = {};
  for (let seen = 0; seen < count; seen += page.deliveries.length) {
    page = await client.read(name, { owner_token: page.owner_token, after: page.scanned_through, timeout_ms: 100 });
    for (const d of page.deliveries) handled(new sealane.Delivery(d));
  }
  await client.commit(name, { owner_token: page.owner_token, entry_ids: page.scanned_through });
}

/** Returns the function that puts the clock right again. */
async function setClock({ clock, frozen }) {
  if (!clock && !frozen) return () => {};
  const { mock } = await import("node:test");
  const { now } = Date;
  if (frozen) mock.timers.enable({ apis: ["Date", "setTimeout", "setInterval"], now: now() + clock * 1000 });
  else mock.method(Date, "now", () => now() + clock * 1000);
  return () => mock.reset();
}

async function run(c, signal) {
  const client = connect(c);
  switch (c.do) {
    case "publish":
    case "submit":
      for (let i = 0; i < c.items.length; i += c.batch) {
        if (c.batch === 1) report(await client[c.do](c.items[i], { signal }).catch((error) => error));
        else
          (await client[`${c.do}Batch`](c.items.slice(i, i + c.batch), { signal, returnErrors: true })).forEach((a) =>
            report(a),
          );
      }
      return;
    case "consume":
    case "follow":
      return client[c.do](c.name, (d) => act(c, d), { ...workerOptions(c), signal });
    case "share": {
      const items = c.items.values();
      const publish = async () => {
        for (const item of items) report(await client.publish(item).catch((error) => error), item.payload);
      };
      return Promise.all(Array.from({ length: c.count }, publish));
    }
    case "settle":
      return settle(client, c);
    case "commit":
      return commit(client, c);
    case "flood": {
      const entries = Array(1000).fill({ stream: c.name, payload: Buffer.alloc(256, "x") });
      let rounds = c.count / 1000;
      const publish = async () => {
        while (rounds-- > 0) await client.publishBatch(entries);
      };
      return Promise.all([publish(), publish(), publish(), publish()]);
    }
    case "repeat": {
      const [item] = c.items;
      let calls = c.count;
      const repeat = async () => {
        while (calls-- > 0) await (item.destination ? client.submit(item) : client.publish(item));
      };
      return Promise.all(Array.from({ length: c.options.concurrency }, repeat));
    }
    case "drain":
      return client.consume(c.name, () => {}, c.options);
    case "replay": {
      const message_ids = [];
      for await (const letter of client.listDeadLetters({ subscription: c.name, page_size: 1 })) {
        message_ids.push(letter.message_id);
      }
      const { operation_id } = await client.createOperation({ reason: "conformance", replay: { message_ids } });
      const { progress } = await client.waitOperation(operation_id);
      return emit({ event: "replayed", id: operation_id, payload: progress.applied });
    }
    case "cancel":
    case "reschedule":
      return client[c.do](c.name, { ...c.items[0], payload: undefined });
    case "apply":
      return client.applyStream(c.name, {});
  }
}

let stop;
process.on("SIGTERM", () => stop.abort());
for await (const line of createInterface({ input: process.stdin })) {
  stop = new AbortController();
  const c = JSON.parse(line);
  const resetClock = await setClock(c);
  try {
    await run(c, stop.signal);
    emit({ event: "end" });
  } catch (error) {
    if (error instanceof sealane.HandlerError) emit({ event: "end", reason: "HANDLER", id: error.entry_id });
    else if (error instanceof sealane.SealaneError)
      emit({ event: "end", reason: error.reason || "NO_ANSWER", field: error.field, message: error.message });
    else throw error;
  }
  resetClock();
}
