// For Vitest.
import { createRequire } from "node:module";
import { Permanent } from "sealane";
import { newDelivery, startDev } from "sealane/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { bill } from "./shop";

test("a handler alone", () => {
  expect(() => bill(newDelivery({ payload: {} }))).toThrow(Permanent);
  expect(createRequire(import.meta.url)("sealane").Permanent).toBe(Permanent);
});

test("a node of its own, with fake timers", async () => {
  const { client, stop } = await startDev();
  onTestFinished(stop);
  vi.useFakeTimers({ now: new Date("2020-01-01") });
  await client.applyStream("orders", {});
  await client.applySubscription("billing", { stream: "orders" });
  await client.publish({ stream: "orders", payload: { cents: 7 } });
  const billed = [];
  await client.consume("billing", (d) => billed.push(bill(d)), { untilIdle: true });
  expect(billed).toEqual([7]);
});
