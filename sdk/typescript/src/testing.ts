// Helpers for the tests of programs that use Sealane. They depend on no test runner.
import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { Client } from "./client.js";
import { clearTimeout, setTimeout } from "./clock.js";
import { Delivery, endLease } from "./handler.js";
import type * as types from "./types.js";
import { checkOptions, checkRange, encodePayload, encodeVersions, onAbort, timestamp } from "./values.js";

export type DeliveryFields = Partial<Omit<Delivery, "payload" | "versions" | "published_at" | "expire_at" | "json">> & {
  payload?: types.Payload;
  versions?: Record<string, types.Payload>;
  published_at?: types.Time;
  expire_at?: types.Time;
};

/** Returns a delivery for a handler's unit test. The payload is encoded as by publish. */
export function newDelivery(fields: DeliveryFields = {}): Delivery {
  const [payload, content_type] = encodePayload(fields.payload, fields.content_type);
  const delivery = new Delivery({
    entry_id: fields.entry_id ?? "0-1",
    event_id: fields.event_id ?? "",
    event_type: fields.event_type ?? "",
    payload: payload.toString("base64"),
    versions: encodeVersions(fields.versions ?? {}),
    withdrawn: fields.withdrawn ?? false,
    content_type,
    ordering_key: fields.ordering_key ?? "",
    origin_stream: fields.origin_stream ?? "",
    attributes: fields.attributes ?? {},
    traceparent: fields.traceparent ?? "",
    tracestate: fields.tracestate ?? "",
    published_at: timestamp(fields.published_at ?? new Date()),
    expire_at: timestamp(fields.expire_at),
    message_id: fields.message_id ?? "",
    generation: fields.generation ?? 0,
    attempt: fields.attempt ?? 1,
    redelivered: fields.redelivered ?? (fields.attempt ?? 1) > 1,
  } as types.Delivery);
  checkOptions(fields, [...Object.keys(delivery), "signal"]);
  onAbort(fields.signal, () => endLease(delivery));
  return delivery;
}

export interface DevOptions {
  /** The path of the program. Default: the variable SEALANE_TEST_BINARY, or else sealane on the PATH. */
  binary?: string;
  /** Further flags of `sealane dev`. */
  args?: readonly string[];
  /** Milliseconds to wait for the node. Default: 30,000. */
  timeout?: number;
}

/** A running `sealane dev`. */
export interface Dev {
  client: Client;
  /** Of the REST port. */
  url: string;
  grpcAddress: string;
  /** Resolves once the node has ended. */
  stop(): Promise<void>;
}

// Test runners kill their workers, and then no exit hook runs. So this program stands between the test and the node, and
// ends the node when its standard input closes, which the system sees to.
const supervisor = `
const node = require("node:child_process").spawn(process.argv[1], process.argv.slice(2), { stdio: ["ignore", 1, 2] });
const stop = () => { node.kill(); setTimeout(() => node.kill("SIGKILL"), 3000); };
node.on("error", (error) => { console.error(error.message); process.exit(127); });
node.on("exit", () => process.exit());
process.stdin.on("close", stop).resume();
process.on("SIGINT", stop).on("SIGTERM", stop);`;

/** Starts a node in memory, on free ports. It ends with stop, or at the latest with this process. */
export async function startDev(options: DevOptions = {}): Promise<Dev> {
  checkOptions(options, ["binary", "args", "timeout"]);
  const { args = [], timeout = 30_000 } = options;
  checkRange("timeout", timeout, 1, 3_600_000);
  const binary = options.binary || process.env.SEALANE_TEST_BINARY || "sealane";
  // A node takes settings from SEALANE_ variables, and refuses those that it does not know.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^SEALANE_|^NODE_OPTIONS$/.test(name)),
  );
  // The defaults are variables, because a flag replaces a variable, while a repeated flag is an error.
  env.SEALANE_GRPC_ADDR = "127.0.0.1:0";
  env.SEALANE_HTTP_ADDR = "127.0.0.1:0";
  const child = spawn(process.execPath, ["-e", supervisor, "--", binary, "dev", ...args], { env });
  const ended = new Promise((resolve) => child.on("close", resolve).on("error", resolve));
  const handles = [child, child.stdout as Socket, child.stderr as Socket];
  const stop = async () => {
    for (const handle of handles) handle.ref();
    child.stdin.destroy();
    await ended;
  };

  let output = "";
  let timer: NodeJS.Timeout | undefined;
  const ready = await new Promise<RegExpExecArray | undefined>((resolve) => {
    const take = (data: Buffer) => {
      output = (output + data.toString()).slice(-4000);
      const line = /sealane dev is ready.*: gRPC (\S+), HTTP ([^\s,]+)[\s,]/.exec(output);
      if (line) resolve(line);
    };
    child.stdout.on("data", take);
    child.stderr.on("data", take);
    void ended.then(() => resolve(undefined));
    timer = setTimeout(() => {
      output += `\nit was not ready within ${timeout} ms`;
      resolve(undefined);
    }, timeout);
  });
  clearTimeout(timer);
  if (!ready) {
    await stop();
    const hint = "; put sealane on the PATH, or name it in SEALANE_TEST_BINARY or the option binary";
    throw new Error(`${binary} dev did not start: ${output.trim()}${child.exitCode === 127 ? hint : ""}`);
  }
  for (const handle of handles) handle.unref(); // a forgotten stop must not keep the tests running
  const [, grpcAddress = "", url = ""] = ready;
  return { client: new Client(url, { useProxy: false }), url, grpcAddress, stop };
}
