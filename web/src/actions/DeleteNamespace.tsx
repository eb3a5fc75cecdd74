import { useState } from "preact/hooks";
import { createOperation } from "../api/operations";
import type { Namespace } from "../api/schema";
import { duration } from "../lib/format";
import { link } from "../lib/router";
import { CheckField } from "../ui/controls";
import { closeDialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { ReasonField } from "./OperationDialog";

export function DeleteNamespaceDialog({ customer: { name, suspended, deletion_grace } }: { customer: Namespace }) {
  const [reason, setReason] = useState("");
  const [atOnce, setAtOnce] = useState(false);
  const hasGrace = !suspended && Number.parseFloat(deletion_grace) > 0;
  const now = atOnce || !hasGrace;
  async function submit(idFor: IdFor) {
    const order = { delete_namespace: { namespace: name, now } };
    const created = await createOperation(idFor([order, reason]), reason, order);
    closeDialog();
    // After a final deletion, no call can act in the namespace any more.
    if (!created.delete_namespace?.grace) location.assign(`./${link(["namespaces"])}`);
  }
  return (
    <FormDialog title={`Delete: ${name}`} label={now ? "Delete for good" : "Delete"} danger submit={submit}>
      <p>
        {now
          ? "Its keys, endpoints, events and waiting messages are removed, and cannot be restored. Its usage stays."
          : `Its keys and links stop, and nothing is sent. Unless it is empty, it can be restored for ${duration(deletion_grace)}.`}
      </p>
      {hasGrace && <CheckField label="Skip the grace period" value={atOnce} onValue={setAtOnce} />}
      <ReasonField focused value={reason} onValue={setReason} />
    </FormDialog>
  );
}
