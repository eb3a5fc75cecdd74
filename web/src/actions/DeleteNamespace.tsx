import { useState } from "preact/hooks";
import { createOperation } from "../api/operations";
import type { Namespace } from "../api/schema";
import { duration } from "../lib/format";
import { link } from "../lib/router";
import { CheckField } from "../ui/controls";
import { closeDialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { ReasonField } from "./OperationDialog";

export function DeleteNamespaceDialog({ customer }: { customer: Namespace }) {
  const { name, suspended, deletion_grace, deleted_at_once } = customer;
  const [reason, setReason] = useState("");
  const [skipGrace, setSkipGrace] = useState(false);
  // An empty namespace is not deleted with `now`, so that it gets its grace if it has been filled meanwhile.
  const now = skipGrace || Boolean(suspended);
  const final = now || deleted_at_once;
  const isEmpty = deleted_at_once && Number.parseFloat(deletion_grace) > 0;
  async function submit(idFor: IdFor) {
    const order = { delete_namespace: { namespace: name, now } };
    const created = await createOperation(idFor([order, reason]), reason, order);
    closeDialog();
    // After a final deletion, no call can act in the namespace any more.
    if (!created.delete_namespace?.grace) location.assign(`./${link(["namespaces"], { deleted: name })}`);
  }
  return (
    <FormDialog title={`Delete: ${name}`} label={final ? "Delete for good" : "Delete"} danger submit={submit}>
      <p>
        {isEmpty && "It has no endpoints, events or waiting messages, so it gets no grace period. "}
        {final
          ? "Its keys, quota, endpoints, events and waiting messages are removed, and cannot be restored. Its usage stays."
          : `Its keys and links stop, and nothing is sent. It can be restored for ${duration(deletion_grace)}.`}
      </p>
      {!suspended && !deleted_at_once && (
        <CheckField label="Skip the grace period" value={skipGrace} onValue={setSkipGrace} />
      )}
      <ReasonField focused value={reason} onValue={setReason} />
    </FormDialog>
  );
}
