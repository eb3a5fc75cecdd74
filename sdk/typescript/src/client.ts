import { Api } from "./api.js";
import { type ConsumeOptions, Member } from "./consume.js";
import { Follower, type FollowOptions } from "./follow.js";
import type { Handler } from "./handler.js";
import { type CallOptions, type ClientOptions, defaultUrl, Nodes, Transport } from "./transport.js";
import type { Operation, PublishRequest, SubmitRequest } from "./types.js";
import { sleep } from "./values.js";
import { type Accepted, type Batch, type BatchOptions, type Published, Writer } from "./write.js";

/** A client for one cluster. Its other methods are generated, in api.ts. It needs no closing. */
export class Client extends Api {
  /** urls are the REST ports of the nodes, or of a load balancer: an array, or one text with commas. */
  constructor(urls: string | readonly string[] = defaultUrl, options: ClientOptions = {}) {
    super(new Transport(new Nodes(urls, options)));
  }

  /** Returns a view that acts in another namespace, which needs the role platform. It shares the connections. */
  namespace(name: string): Client {
    if (typeof name !== "string" || !/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(name)) {
      throw new TypeError(`${JSON.stringify(name)} is not the name of a namespace`);
    }
    return Object.create(this, { transport: { value: new Transport(this.transport.nodes, name) } }) as Client;
  }

  /**
   * Submits a message to a destination, or rejects with a NotAcceptedError or a MaybeAcceptedError, also when the signal
   * aborts. While no try has a definite answer, it tries other nodes with the same key, until the timeout.
   */
  async submit(message: SubmitRequest, options?: CallOptions): Promise<Accepted> {
    return new Writer<Accepted>(this.transport, "messages", options).one(message);
  }

  /**
   * Resolves to the answer of each message, in order. The accepted ones of an ordering key keep their order. Unless all
   * are accepted, it rejects with a BatchError that has the answers.
   */
  async submitBatch<E extends boolean = false>(
    messages: Iterable<SubmitRequest>,
    { returnErrors, ...options }: BatchOptions<E> = {},
  ): Promise<Batch<Accepted, E>> {
    return new Writer<Accepted>(this.transport, "messages", options).batch(messages, returnErrors);
  }

  /** Appends an entry to a stream, with the retries and errors of submit. */
  async publish(entry: PublishRequest, options?: CallOptions): Promise<Published> {
    return new Writer<Published>(this.transport, "entries", options).one(entry);
  }

  /** Appends entries to streams, with the answers and errors of submitBatch. */
  async publishBatch<E extends boolean = false>(
    entries: Iterable<PublishRequest>,
    { returnErrors, ...options }: BatchOptions<E> = {},
  ): Promise<Batch<Published, E>> {
    return new Writer<Published>(this.transport, "entries", options).batch(entries, returnErrors);
  }

  /**
   * Runs a handler as a member of a consumer group. A return acknowledges the message, and a throw nacks it. It extends
   * its leases and outlasts node failures. It resolves after a clean stop, and rejects when waiting cannot help.
   */
  async consume(subscription: string, handler: Handler, options: ConsumeOptions = {}): Promise<void> {
    return new Member(this.transport, subscription, handler, options).run();
  }

  /**
   * Runs a handler as the owner of an event_store subscription: one entry at a time, from the stored position. A throw
   * stops it before that entry, with a HandlerError. It stops as consume does.
   */
  async follow(subscription: string, handler: Handler, options: FollowOptions = {}): Promise<void> {
    return new Follower(this.transport, subscription, handler, options).run();
  }

  /** Resolves to an operation once it has ended, also if it was rejected or cancelled: look at its state. */
  async waitOperation(id: string, { signal }: { signal?: AbortSignal } = {}): Promise<Operation> {
    for (let pause = 50; ; pause = Math.min(pause * 1.25, 1000)) {
      const operation = await this.getOperation(id, {}, { signal });
      if (operation.state !== "REGISTERED" && operation.state !== "APPLYING") return operation;
      await sleep(pause, signal);
    }
  }
}
