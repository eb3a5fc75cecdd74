// Publishes from two processes of a cluster and two worker threads, after the main thread has made a call.
// Arguments: the URLs and a stream. It prints the answers as one JSON array.
import cluster from "node:cluster";
import { once } from "node:events";
import { isMainThread, parentPort, threadId, Worker } from "node:worker_threads";
import { Client, NotAcceptedError } from "sealane";

const [urls, stream] = process.argv.slice(2);
const client = new Client(urls);

async function publish(_, i) {
  const payload = `${process.pid} ${threadId} ${i}`;
  try {
    const { entry_id } = await client.publish({ stream, payload, ordering_key: i % 5 ? "" : "k".repeat(256) });
    return { event: "accepted", payload, id: entry_id };
  } catch (error) {
    return { event: error instanceof NotAcceptedError ? "refused" : "maybe", payload };
  }
}

const answers = await Promise.all(Array.from({ length: 25 }, publish));
if (cluster.isWorker) process.send(answers, () => process.disconnect());
else if (!isMainThread) parentPort.postMessage(answers);
else {
  const thread = () => new Worker(new URL(import.meta.url), { argv: [urls, stream] });
  const others = [cluster.fork(), cluster.fork(), thread(), thread()].map(
    async (worker) => (await once(worker, "message"))[0],
  );
  console.log(JSON.stringify(answers.concat(...(await Promise.all(others)))));
}
