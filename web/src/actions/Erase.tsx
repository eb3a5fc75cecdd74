import { useState } from "preact/hooks";
import { createOperation, follow } from "../api/operations";
import type { Operation } from "../api/schema";
import { plural } from "../lib/format";
import { useRights } from "../shell/session";
import { ActionButton } from "../ui/Actions";
import { TextField } from "../ui/controls";
import { closeDialog, Dialog } from "../ui/Dialog";
import { Form, type IdFor } from "../ui/Form";
import { Notice } from "../ui/states";
import { ProgressDialog, ReasonField } from "./OperationDialog";
import { Progress } from "./Progress";

export function EraseButton({ attribute = "" }: { attribute?: string }) {
  const action = { label: "Erase by attribute", opens: <EraseDialog initial={attribute} /> };
  return <ActionButton action={useRights().may("erase") && action} />;
}

type Found = { attribute: string; events: number; messages: number; last: Operation };
type Erasure = { attribute: string; dry_run: boolean };

/** One operation holds only so many IDs, so this starts one after another until the search has reached its end. */
async function eraseAll(id: string, reason: string, erasure: Erasure, watch: (operation: Operation) => void) {
  // Several operations can find the same event.
  const events = new Set<string>();
  const messages = new Set<string>();
  for (let number = 1, page_token = ""; ; number++) {
    const created = await createOperation(`${id}-${number}`, reason, { erase: { ...erasure, page_token } });
    const last = await follow(created, (operation) => {
      watch(operation);
      return true;
    });
    for (const event of last.erase?.event_ids ?? []) events.add(event);
    for (const message of last.erase?.message_ids ?? []) messages.add(message);
    page_token = last.erasure?.next_page_token ?? "";
    if (!page_token) return { attribute: erasure.attribute, events: events.size, messages: messages.size, last };
  }
}

const amounts = ({ events, messages }: Found) =>
  `${plural(events, "event")} and ${plural(messages, "submitted message")}`;

function EraseDialog({ initial }: { initial: string }) {
  const [typed, setTyped] = useState(initial);
  const [reason, setReason] = useState("");
  const [counted, setCounted] = useState<Found>();
  const [running, setRunning] = useState<Operation>();
  const [erased, setErased] = useState<Found>();
  async function count(idFor: IdFor) {
    const dryRun = { attribute: typed.trim(), dry_run: true };
    const found = await eraseAll(idFor([dryRun, Date.now()]), "Count before confirming", dryRun, () => {});
    if (!found.events && !found.messages) throw new Error(`Nothing has the attribute ${found.attribute}.`);
    setCounted(found);
  }
  async function erase(idFor: IdFor) {
    const erasure = { attribute: counted?.attribute ?? "", dry_run: false };
    setErased(await eraseAll(idFor([erasure, reason]), reason, erasure, setRunning));
  }
  if (erased) return <ProgressDialog title={`Erased ${amounts(erased)}`} created={erased.last} />;
  return (
    <Dialog title="Erase by attribute">
      {!counted && (
        <Form label="Count" submit={count} cancel={closeDialog}>
          <p>Finds the events and messages that have an attribute, in the whole namespace. Nothing is erased yet.</p>
          <TextField
            label="Attribute"
            name="erase.attribute"
            placeholder="user=42"
            required
            focused
            value={typed}
            onValue={setTyped}
          />
        </Form>
      )}
      {counted && (
        <Form label="Erase" dismiss={running && "Close"} danger submit={erase} cancel={closeDialog}>
          <Notice tone="info">
            <strong>{amounts(counted)}</strong> with <code class="breakable">{counted.attribute}</code> would be erased,
            and so would any that arrive before you confirm.
          </Notice>
          <p>
            Their payloads, attributes and keys are removed, and waiting messages are cancelled. This cannot be undone.
            Keep this page open until it is done. The reason is stored, so name no person in it.
          </p>
          {running && <Progress operation={running} />}
          <ReasonField focused value={reason} onValue={setReason} />
        </Form>
      )}
    </Dialog>
  );
}
