import { useState } from "preact/hooks";
import { api, request } from "../api/client";
import type { DeleteDestinationResponse, Destination, DestinationSummary, Lane } from "../api/schema";
import { mayBeAny } from "../lib/format";
import { link, navigate } from "../lib/router";
import { useRights } from "../shell/session";
import { type Action, Actions } from "../ui/Actions";
import { openDialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { cancelAction } from "./Cancel";
import { hasStop, useLaneActions } from "./laneActions";
import { OperationDialog, ProgressDialog, ReasonField } from "./OperationDialog";
import { remainder } from "./pauses";
import { type Preset, useRecover } from "./Recover";
import { RotateDialog } from "./Secret";
import { switchAction } from "./Switch";
import { TestMessageDialog } from "./TestMessage";
import { WaitingNotice } from "./Waiting";

export const recoverAction = (name: string, remains: string, preset?: Preset): Action => ({
  label: "Recover",
  opens: <RecoverDialog name={name} remains={remains} preset={preset} />,
});

type ActionsProps = { destination: Destination; summary?: DestinationSummary; lanes: Lane[] };

/** The actions that end a stop are not among these. Each is shown beside its stop. */
export function DestinationActions({ destination, summary, lanes }: ActionsProps) {
  const { name, http, sqs, switched_off: off, subscribe } = destination;
  const { may, mayCall } = useRights();
  const { send_status: status, waiting } = summary ?? {};
  const scheduled = lanes.some((lane) => Number(lane.scheduled) && lane.gate === "OPEN");
  const uncertain = lanes.some((lane) => Number(lane.uncertain)) && !hasStop(status, "UNCERTAIN");
  const edits = mayCall("UpdateDestination");
  const others = status?.stops.filter(({ cause }) => cause !== "FAILING") ?? [];
  const offers = [
    ...useLaneActions(name, status),
    edits && !off && switchAction({ name, off, subscribes: !!subscribe, noun: "destination" }),
    may("recover") && !hasStop(status, "DISABLED") && recoverAction(name, remainder(others)),
    may("resolve") && uncertain && { label: "Resolve", opens: link(["uncertain"], { destination: name }) },
    may("recover") &&
      scheduled && {
        label: "Retry now",
        opens: <RetryDialog name={name} remains={remainder(others)} />,
        fits: status?.state === "FAILING",
      },
    mayCall("Submit") &&
      !off && {
        label: "Send a test message",
        opens: <TestMessageDialog destination={name} />,
        fits: !others.length,
      },
    may("cancel_messages") && mayBeAny(waiting) && cancelAction({ destination: name, waiting }),
    edits && { label: "Edit", opens: link(["destinations", name, "edit"]) },
    mayCall("RotateSecret") &&
      (http ?? sqs)?.signing && { label: "Rotate secret", opens: <AuditedRotation name={name} /> },
    mayCall("DeleteDestination") && {
      label: "Delete",
      opens: <DeleteDialog name={name} />,
      danger: true,
    },
  ];
  return <Actions offers={offers} />;
}

type Props = { name: string };
/** `remains` tells of the stops that the operation does not end. */
type RecoverProps = Props & { remains: string };

/** A recover includes what waits whatever its age, so one whose period begins now replays nothing. */
function RetryDialog({ name, remains }: RecoverProps) {
  const [since] = useState(new Date().toJSON());
  return (
    <OperationDialog title={`Retry now: ${name}`} label="Retry now" order={{ recover: { destination: name, since } }}>
      <p>The circuit closes, and messages that wait for a retry become due. Dead letters stay as they are. {remains}</p>
    </OperationDialog>
  );
}

function RecoverDialog({ name, remains, preset }: RecoverProps & { preset?: Preset }) {
  const { order, ready, fields } = useRecover(name, "message", { preset, byOperator: true });
  return (
    <OperationDialog title={`Recover ${name}`} label="Recover" disabled={!ready} order={order}>
      <p>Enables the destination, and queues what it has missed with its current settings. {remains}</p>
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

function DeleteDialog({ name }: Props) {
  const [reason, setReason] = useState("");
  const title = `Delete ${name}`;
  async function submit(idFor: IdFor) {
    const url = api(["destinations", name], { force: true, reason, operation_id: idFor(reason) });
    const { operation } = await request<DeleteDestinationResponse>("DELETE", url);
    navigate(link(["destinations"]));
    if (operation) openDialog(<ProgressDialog title={title} created={operation} />);
  }
  return (
    <FormDialog title={title} label="Delete" danger submit={submit}>
      <WaitingNotice name={name} noun="message" tone="warn" outcome="will not be sent" />
      <p>
        Nothing more is sent, and pending messages become dead letters, also any that arrive before you confirm. Its
        history stays until its retention ends.
      </p>
      <ReasonField focused value={reason} onValue={setReason} />
    </FormDialog>
  );
}
