import type { VNode } from "preact";
import { api, request } from "../api/client";
import type { Action } from "../ui/Actions";
import { closeDialog } from "../ui/Dialog";
import { FormDialog } from "../ui/Form";
import { WaitingNotice } from "./Waiting";

type Props = {
  name: string;
  off: boolean;
  subscribes: boolean;
  noun: "destination" | "endpoint";
  /** Adds the other stops to what switching on promises, or shows them in its place. */
  qualify?: (promise: VNode) => VNode;
};

export const switchAction = (props: Props): Action => ({
  label: props.off ? "Switch on" : "Switch off",
  opens: <SwitchDialog {...props} />,
  fits: props.off,
});

function SwitchDialog({ name, off, subscribes, noun, qualify = (promise) => promise }: Props) {
  const to = off ? "on" : "off";
  async function submit() {
    const url = api(["destinations", name], { update_mask: "switched_off" });
    await request("PATCH", url, { switched_off: !off });
    closeDialog();
  }
  return (
    <FormDialog title={`Switch this ${noun} ${to}`} label={`Switch ${to}`} submit={submit}>
      {off ? (
        qualify(
          <p>
            It receives what comes from now on, and what was already waiting when it was switched off.
            {subscribes && " The events from while it was off are not sent unless you ask for them."}
          </p>,
        )
      ) : (
        <p>
          Nothing is sent until it is switched on again.
          {subscribes && " New events are skipped; to have them wait instead, pause it."}
          {noun === "destination" && " Submits are refused."}
        </p>
      )}
      {!off && (
        <WaitingNotice
          name={name}
          noun={noun === "endpoint" ? "event" : "message"}
          tone="info"
          outcome="will be kept for when it is switched on again, except for any that expire first"
        />
      )}
    </FormDialog>
  );
}
