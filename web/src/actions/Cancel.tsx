import { useState } from "preact/hooks";
import type { Backlog } from "../api/schema";
import { plural } from "../lib/format";
import type { Action } from "../ui/Actions";
import { CheckField } from "../ui/controls";
import { counting, DryRun, useDryRun } from "./DryRun";
import { usePeriod, useTypeField } from "./fields";
import { OperationDialog } from "./OperationDialog";

type Props = { destination?: string; subscription?: string; waiting?: Backlog };

export const cancelAction = (props: Props): Action => ({
  label: "Cancel messages",
  opens: <CancelDialog {...props} />,
});

function CancelDialog({ destination, subscription, waiting }: Props) {
  const [opened] = useState(new Date().toJSON());
  const type = useTypeField("Event type", "invoice.*");
  const [scheduled, setScheduled] = useState(false);
  const [held, setHeld] = useState(true);
  const { since, until, fields: period } = usePeriod("Accepted in");
  const filter = {
    destination,
    subscription,
    event_type: type.text,
    include_held: (destination && held) || undefined,
    accepted_after: since,
    accepted_before: until,
    deliver_after: scheduled ? opened : undefined,
  };
  const valid = since !== null && until !== null;
  const dryRun = useDryRun(valid ? { cancel_messages: { ...filter, ...counting } } : undefined);
  return (
    <OperationDialog
      title={`Cancel waiting messages of ${destination ?? subscription}`}
      label="Cancel them"
      dismiss="Keep them"
      danger
      disabled={!dryRun.total || !type.settled}
      order={{ confirms: dryRun.confirms, cancel_messages: filter }}
    >
      <p>It has {plural(waiting, "waiting message")}.</p>
      {valid && <DryRun result={dryRun} noun="message" verb="cancelled" />}
      {type.field}
      {period}
      {destination && <CheckField label="Only those scheduled for later" value={scheduled} onValue={setScheduled} />}
      {destination && <CheckField label="Include events that wait in a stream" value={held} onValue={setHeld} />}
      <p>A message that is being sent, or whose outcome is unknown, is left as it is. Cancelling cannot be undone.</p>
    </OperationDialog>
  );
}
