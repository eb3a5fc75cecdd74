import { api, request } from "../api/client";
import type { Destination } from "../api/schema";
import { Button } from "../ui/controls";
import { closeDialog, Dialog, openDialog } from "../ui/Dialog";
import { Form } from "../ui/Form";

type Props = { destination: Destination; noun: "destination" | "endpoint" };

export function SwitchButton(props: Props) {
  const off = props.destination.switched_off;
  return (
    <Button look={off ? "primary" : undefined} onClick={() => openDialog(<SwitchDialog {...props} />)}>
      {off ? "Switch on" : "Switch off"}
    </Button>
  );
}

function SwitchDialog({ destination: { name, switched_off, subscribe }, noun }: Props) {
  const to = switched_off ? "on" : "off";
  async function submit() {
    const url = api(["destinations", name], { update_mask: "switched_off" });
    await request("PATCH", url, { switched_off: !switched_off });
    closeDialog();
  }
  return (
    <Dialog title={`Switch this ${noun} ${to}`}>
      <Form label={`Switch ${to}`} submit={submit} cancel={closeDialog}>
        {switched_off ? (
          <p>
            It receives what comes from now on, and what was already waiting when it was switched off.
            {subscribe && " The events from while it was off are not sent unless you ask for them."}
          </p>
        ) : (
          <p>
            Nothing is sent until it is switched on again.
            {subscribe &&
              " New events are skipped, and so are those held back while it was disabled or full; to have them wait instead, pause it."}
            {noun === "destination" && " Submits are refused."} What is already waiting keeps waiting, unless it
            expires.
          </p>
        )}
      </Form>
    </Dialog>
  );
}
