import { useState } from "preact/hooks";
import { ApiError, api, request } from "../api/client";
import type { Message } from "../api/schema";
import { localTime, zoneName } from "../lib/format";
import { TextField } from "../ui/controls";
import { closeDialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { ReasonField } from "./OperationDialog";

async function change({ id }: Message, verb: string, body: object) {
  await request("POST", `${api(["messages", id])}:${verb}`, body);
  closeDialog();
}

const shown = (at = "") => localTime(new Date(at));
/** A field has no seconds, so one that was not edited keeps the stored time. */
const edited = (stored: string | undefined, text: string) =>
  text === shown(stored) ? stored : new Date(text).toJSON();

export function RescheduleDialog({ message }: { message: Message }) {
  const { deliver_at, expire_at } = message.generations.at(-1) ?? message;
  const [deliver, setDeliver] = useState(shown(deliver_at));
  const [expire, setExpire] = useState(shown(expire_at));
  const times = { deliver_at: edited(deliver_at, deliver), expire_at: edited(expire_at, expire) };
  const unchanged = times.deliver_at === deliver_at && times.expire_at === expire_at;
  const submit = (idFor: IdFor) => change(message, "reschedule", { ...times, request_id: idFor(times) });
  return (
    <FormDialog title="Reschedule this message" label="Reschedule" disabled={unchanged} submit={submit}>
      <TextField
        label="Deliver at"
        name="deliver_at"
        type="datetime-local"
        required
        value={deliver}
        onValue={setDeliver}
      />
      <TextField
        label="Expire at"
        name="expire_at"
        type="datetime-local"
        required={!!expire_at}
        value={expire}
        onValue={setExpire}
      />
      <small>Times are in {zoneName()}. An expiry time can be changed, but not removed.</small>
    </FormDialog>
  );
}

export function CancelMessageDialog({ message }: { message: Message }) {
  const [reason, setReason] = useState("");
  // An earlier try whose answer was lost may have cancelled it.
  const isCancelled = (error: unknown) => error instanceof ApiError && error.metadata.state === "CANCELLED";
  const submit = () =>
    change(message, "cancel", { reason }).catch((error) =>
      isCancelled(error) ? closeDialog() : Promise.reject(error),
    );
  return (
    <FormDialog title="Cancel this message" label="Cancel it" dismiss="Keep it" danger submit={submit}>
      <p>It will not be delivered. This cannot be undone.</p>
      <ReasonField focused value={reason} onValue={setReason} />
    </FormDialog>
  );
}
