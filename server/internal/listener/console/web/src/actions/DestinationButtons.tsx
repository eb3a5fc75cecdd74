import { useState } from "preact/hooks";
import { api, request } from "../api/client";
import type { DeleteDestinationResponse, Destination, Lane } from "../api/schema";
import { plural, sum } from "../lib/format";
import { link, navigate } from "../lib/router";
import { useRights } from "../shell/session";
import { Button } from "../ui/controls";
import { closeDialog, Dialog, openDialog } from "../ui/Dialog";
import { Form, type IdFor } from "../ui/Form";
import { Notice } from "../ui/states";
import { CancelButton } from "./Cancel";
import { OperationDialog, ProgressDialog, ReasonField } from "./OperationDialog";
import { useRecover } from "./Recover";
import { RotateDialog } from "./Secret";
import { SwitchButton } from "./Switch";

export function DestinationButtons({ destination, lanes }: { destination: Destination; lanes: Lane[] }) {
  const { name, http } = destination;
  const { may, hasRole } = useRights();
  const pending = sum(lanes, (lane) => lane.pending);
  return (
    <>
      {may("recover") && lanes.some((lane) => Number(lane.scheduled) && lane.gate === "OPEN") && (
        <Button onClick={() => openDialog(<RetryDialog name={name} />)}>Retry now</Button>
      )}
      {may("recover") && <Button onClick={() => openDialog(<RecoverDialog name={name} />)}>Recover</Button>}
      {pending > 0 && <CancelButton destination={name} />}
      {hasRole("admin") && <SwitchButton destination={destination} noun="destination" />}
      {hasRole("admin") && http?.signing && (
        <Button onClick={() => openDialog(<AuditedRotation name={name} />)}>Rotate secret</Button>
      )}
      {hasRole("admin") && (
        <Button look="danger" onClick={() => openDialog(<DeleteDialog name={name} pending={pending} />)}>
          Delete
        </Button>
      )}
    </>
  );
}

type Props = { name: string };

/** A recover includes what waits whatever its age, so one whose period begins now replays nothing. */
function RetryDialog({ name }: Props) {
  const [since] = useState(new Date().toJSON());
  return (
    <OperationDialog title={`Retry now: ${name}`} label="Retry now" order={{ recover: { destination: name, since } }}>
      <p>The circuit closes, and messages that wait for a retry are sent now. Dead letters stay as they are.</p>
    </OperationDialog>
  );
}

function RecoverDialog({ name }: Props) {
  const { order, ready, fields } = useRecover(name, "message", { byOperator: true });
  return (
    <OperationDialog title={`Recover ${name}`} label="Recover" disabled={!ready} order={order}>
      <p>Enables the destination, and sends what it has missed with its current settings.</p>
      {fields}
    </OperationDialog>
  );
}

function AuditedRotation({ name }: Props) {
  const [reason, setReason] = useState("");
  return (
    <RotateDialog destination={name} reason={reason}>
      <ReasonField focused value={reason} onValue={setReason} />
    </RotateDialog>
  );
}

function DeleteDialog({ name, pending }: Props & { pending: number }) {
  const [reason, setReason] = useState("");
  const title = `Delete ${name}`;
  async function submit(idFor: IdFor) {
    const url = api(["destinations", name], { force: true, reason, operation_id: idFor(reason) });
    const { operation } = await request<DeleteDestinationResponse>("DELETE", url);
    navigate(link(["destinations"]));
    if (operation) openDialog(<ProgressDialog title={title} created={operation} />);
  }
  return (
    <Dialog title={title}>
      <Form label="Delete" danger submit={submit} cancel={closeDialog}>
        {pending > 0 && <Notice tone="warn">It has {plural(pending, "pending message")}.</Notice>}
        <p>
          Nothing more is sent, and pending messages become dead letters, also any that arrive before you confirm. Its
          history stays until its retention ends.
        </p>
        <ReasonField focused value={reason} onValue={setReason} />
      </Form>
    </Dialog>
  );
}
