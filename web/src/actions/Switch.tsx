import type { VNode } from "preact";
import { api, request } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type { ListDestinationSummariesResponse } from "../api/schema";
import { useHeld } from "../history/held";
import { plural } from "../lib/format";
import type { Action } from "../ui/Actions";
import { closeDialog } from "../ui/Dialog";
import { FormDialog } from "../ui/Form";
import { Notice } from "../ui/states";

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
  const summaries = api(["destinationSummaries"], { name_prefix: name, page_size: 1 });
  const summary = usePart(useQuery<ListDestinationSummariesResponse>(summaries))?.destinations[0];
  const pending = Number(summary?.totals?.pending ?? 0);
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
          {subscribes &&
            " New events are skipped, and so are those that queued up while it was disabled or full; to have them wait instead, pause it."}
          {noun === "destination" && " Submits are refused."}
        </p>
      )}
      {!off && pending > 0 && (
        <Notice tone="info">
          <strong>{plural(pending, noun === "endpoint" ? "waiting event" : "waiting message")}</strong> will be kept for
          when it is switched on again, unless {pending > 1 ? "they expire" : "it expires"} first.
        </Notice>
      )}
      {!off && subscribes && <HeldEvents name={name} />}
    </FormDialog>
  );
}

function HeldEvents({ name }: { name: string }) {
  const { data: held, error } = useHeld(name);
  if (held === undefined && error)
    return <Notice tone="warn">The events that have queued up could not be counted.</Notice>;
  if (held === undefined) return <Notice tone="plain">Counting the events that have queued up…</Notice>;
  if (!Number(held)) return <Notice tone="plain">No earlier event will be skipped.</Notice>;
  return (
    <Notice tone="warn">
      <strong>Up to {plural(held, "queued event")}</strong> will be skipped. Switching on or recovering does not send
      skipped events.
    </Notice>
  );
}
