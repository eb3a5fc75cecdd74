import { useState } from "preact/hooks";
import { api, request } from "../api/client";
import type { SubmitResponse } from "../api/schema";
import { toBase64 } from "../lib/payload";
import { link, navigate } from "../lib/router";
import { CodeField, TextField } from "../ui/controls";
import { FormDialog, type IdFor } from "../ui/Form";

/** The mark has the message tried at once while the circuit is open. */
const attributes = { "test-event": "true" };

export function TestMessageDialog({ destination }: { destination: string }) {
  const [payload, setPayload] = useState('{"type": "sealane.test"}');
  const [contentType, setContentType] = useState("application/json");
  async function send(idFor: IdFor) {
    const message = { destination, payload: toBase64(payload), content_type: contentType, attributes };
    const accepted = await request<SubmitResponse>("POST", api(["messages"]), {
      ...message,
      idempotency_key: idFor(message),
    });
    navigate(link(["messages", accepted.message_id]));
  }
  return (
    <FormDialog title={`Send a test message to ${destination}`} label="Send" submit={send}>
      <CodeField
        label="Payload"
        hint="It is delivered, signed and retried like any other message."
        rows={7}
        value={payload}
        onValue={setPayload}
      />
      <TextField label="Content type" name="content_type" value={contentType} onValue={setContentType} />
    </FormDialog>
  );
}
