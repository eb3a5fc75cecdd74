import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { asError } from "../api/client";
import { createOperation, follow, isOpen, type Order } from "../api/operations";
import { refreshAll } from "../api/query";
import type { Operation } from "../api/schema";
import { link } from "../lib/router";
import type { Action } from "../ui/Actions";
import { Button, TextField } from "../ui/controls";
import { closeDialog, Dialog, openDialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { Notice } from "../ui/states";
import { prose } from "../ui/values";
import { Progress } from "./Progress";

export function ReasonField(props: { value: string; onValue: (value: string) => void; focused?: boolean }) {
  return <TextField label="Reason" placeholder="Recorded with your name" required maxBytes={256} {...props} />;
}

type Props = {
  title: string;
  label: string;
  dismiss?: string;
  order: Order;
  danger?: boolean;
  disabled?: boolean;
  onCreated?: () => void;
  children: ComponentChildren;
};

/** Asks for a reason, creates an operation and shows its progress. */
export function OperationDialog({ title, order, onCreated, children, ...form }: Props) {
  const [reason, setReason] = useState("");
  async function submit(idFor: IdFor) {
    const created = await createOperation(idFor([order, reason]), reason, order);
    onCreated?.();
    openDialog(<ProgressDialog title={title} created={created} />);
  }
  return (
    <FormDialog title={title} {...form} submit={submit}>
      {children}
      <ReasonField focused value={reason} onValue={setReason} />
    </FormDialog>
  );
}

type PlainOperation = { label: string; subject?: string; effect: string; order: Order };

/** The action for an operation that needs no input but its reason. */
export const operationAction = ({ label, subject, effect, order }: PlainOperation): Action => ({
  label,
  opens: (
    <OperationDialog title={subject ? `${label}: ${subject}` : label} label={label} order={order}>
      <p>{effect}</p>
    </OperationDialog>
  ),
});

/** Follows an operation for as long as it is shown. */
export function useFollowed(created: Operation) {
  const [operation, setOperation] = useState(created);
  const [error, setError] = useState<Error>();
  useEffect(() => {
    let shown = true;
    follow(created, (latest) => {
      setOperation(latest);
      return shown;
    }).then(refreshAll, (failure) => setError(asError(failure)));
    return () => {
      shown = false;
    };
  }, [created]);
  return { operation, error };
}

export function ProgressDialog({ title, created }: { title: string; created: Operation }) {
  const { operation, error } = useFollowed(created);
  return (
    <Dialog title={title}>
      <Progress operation={operation} />
      {error && !operation.error && <Notice tone="warn">Its progress could not be read. {prose(error.message)}</Notice>}
      <div class="spread">
        <a href={link(["operations", operation.operation_id])}>View the operation</a>
        <Button look="primary" onClick={closeDialog}>
          {isOpen(operation) ? "Continue in the background" : "Done"}
        </Button>
      </div>
    </Dialog>
  );
}
