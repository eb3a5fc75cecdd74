import { writeFileSync } from "node:fs";
import { Client, MaybeAcceptedError, NotAcceptedError, Permanent, Reason, withNumbers } from "sealane";
import { type Dev, newDelivery, startDev } from "sealane/testing";
import { bill, placeOrders } from "./shop";

let dev: Dev;
beforeAll(async () => {
  dev = await startDev();
});
afterAll(() => dev.stop());
afterEach(() => jest.useRealTimers());

test("a handler alone", () => {
  expect(bill(newDelivery({ payload: { cents: 5 } }))).toBe(5);
  expect(() => bill(newDelivery({ payload: {} }))).toThrow(Permanent);
});

test("a node of its own, with fake timers", async () => {
  jest.useFakeTimers({ now: new Date("2020-01-01") });
  const { client } = dev;
  await client.applyStream("orders", {});
  await client.applySubscription("billing", { stream: "orders" });
  await client.publish({ stream: "orders", payload: { cents: 7 } });
  const billed: number[] = [];
  await client.consume("billing", (d) => billed.push(bill(d)), { untilIdle: true });
  expect(billed).toEqual([7]);
  const length: number | undefined = withNumbers(await client.getStream("orders")).length;
  expect(length).toBe(1);
  await expect(client.getStream("none")).rejects.toMatchObject({ reason: Reason.STREAM_NOT_FOUND });
});

test("orders under the audit", async () => {
  const { URLS, STREAM = "", ANSWERS = "" } = process.env;
  const client = new Client(URLS);
  const orders = Array.from({ length: 2000 }, (_, i) => `${i} ${"x".repeat(i === 700 ? 800_000 : 1000)}`);
  const answers = await placeOrders(client, STREAM, orders);
  const events = answers.map((answer, i) => {
    if (answer instanceof NotAcceptedError) return { event: "refused", payload: orders[i] };
    if (answer instanceof MaybeAcceptedError) return { event: "maybe", payload: orders[i] };
    return { event: "accepted", payload: orders[i], id: answer.entry_id };
  });
  writeFileSync(ANSWERS, JSON.stringify(events));

  const handled: string[] = [];
  await client.consume(STREAM, (d) => handled.push(d.entry_id), { concurrency: 16, untilIdle: true });
  expect(handled.sort()).toEqual(events.flatMap((event) => event.id ?? []).sort());
});
