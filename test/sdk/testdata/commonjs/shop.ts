// A program as users write it. ../../node_programs_test.go installs the client into a copy of this project.
import { type Answer, type Client, type Delivery, Permanent, type Published } from "sealane";

export function placeOrders(client: Client, stream: string, orders: string[]): Promise<Answer<Published>[]> {
  return client.publishBatch(orders.map((payload) => ({ stream, payload })));
}

export function bill(delivery: Delivery): number {
  const { cents } = delivery.json<{ cents?: number }>();
  if (cents === undefined) throw new Permanent("an order needs an amount");
  return cents;
}
