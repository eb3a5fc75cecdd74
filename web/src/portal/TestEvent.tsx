import { useState } from "preact/hooks";
import { api, request } from "../api/client";
import { useQuery } from "../api/query";
import type { Destination, SignTestEventResponse, SubmitResponse } from "../api/schema";
import { indentJson } from "../lib/payload";
import { link, navigate } from "../lib/router";
import { SelectField, TextField } from "../ui/controls";
import { Dialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { Loaded } from "../ui/states";
import { Code, Copyable } from "../ui/values";
import { ChatPreview } from "./Chat";
import { useCatalog } from "./session";
import { askedBy, byType, isOutdated } from "./versions";

const testType = "webhook.test";

type Props = { endpoint: Destination };

/** The choice of a test event's type, among the versions that the endpoint gets. */
function useTestType({ subscribe }: Destination) {
  const catalog = byType(useCatalog(subscribe?.stream))
    .filter((versions) => !versions.every(isOutdated))
    .map((versions) => (subscribe && askedBy(subscribe, versions)) ?? versions[0]);
  const [type, setType] = useState(testType);
  const options = Object.fromEntries([testType, ...catalog.map((one) => one.name)].map((one) => [one, one]));
  const field = <SelectField label="Event type" options={options} value={type} onValue={setType} />;
  return { type, field, example: catalog.find((one) => one.name === type)?.example };
}

export function TestDialog({ endpoint }: Props) {
  const { name, http } = endpoint;
  const { type, field, example } = useTestType(endpoint);
  async function send(idFor: IdFor) {
    const test = { destination: name, event_type: type };
    const sent = await request<SubmitResponse>("POST", api(["messages"]), { ...test, idempotency_key: idFor(test) });
    navigate(link(["events", sent.message_id]));
  }
  return (
    <FormDialog title="Send a test event" label="Send" submit={send}>
      {http?.format ? (
        <p>The channel gets a message that begins with “Test:”.</p>
      ) : (
        <p>
          It is signed and retried like any other event, and has the header <code>Sealane-Attr-Test-Event: true</code>.
        </p>
      )}
      {field}
      {http?.format ? (
        <ChatPreview types={[type]} />
      ) : (
        <Code>{indentJson(example || JSON.stringify({ type, data: {} }))}</Code>
      )}
    </FormDialog>
  );
}

const quoted = (text: string) => `'${text.replaceAll("'", "'\\''")}'`;

const curlCommand = ({ method, headers, body }: SignTestEventResponse, url: string) =>
  [
    `curl -X ${method} --url ${quoted(url)}`,
    ...headers.map((header) => `-H ${quoted(header)}`),
    `--data-raw ${quoted(body)}`,
  ].join(" \\\n  ");

/** Receivers usually refuse a timestamp after five minutes, so the command is signed again before that. */
const signEveryMs = 120_000;

export function CurlDialog({ endpoint }: Props) {
  const { type, field } = useTestType(endpoint);
  const [url, setUrl] = useState("http://localhost:3000/webhooks");
  const test = { destination: endpoint.name, event_type: type };
  const load = () => request<SignTestEventResponse>("POST", `${api(["portal"])}:signTestEvent`, test);
  const signed = useQuery(type, { load, everyMs: signEveryMs });
  return (
    <Dialog title="Copy a test event as curl">
      <p>
        The command sends a signed test event from your own machine. Run it within a few minutes. It leaves out the
        endpoint's own headers and credentials.
      </p>
      <TextField label="Your handler's URL" value={url} onValue={setUrl} />
      {field}
      <Loaded query={signed}>
        {(one) => (
          <div class="command">
            <Copyable text={curlCommand(one, url)} />
          </div>
        )}
      </Loaded>
    </Dialog>
  );
}
