// A server that passes each request to the test's receiver.
import { createServer, request } from "node:http";

const [host, port] = process.argv[2].split(":");

createServer((incoming, response) => {
  const passed = request(`http://${process.env.RECEIVER}/`, { method: "POST", headers: incoming.headers }, (answer) => {
    answer.resume();
    response.statusCode = answer.statusCode;
    response.end("ok");
  });
  incoming.pipe(passed);
}).listen(Number(port), host);
