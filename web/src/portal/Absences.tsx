import { presetFor } from "../actions/Recover";
import type { EventFate, EventTrace } from "../api/schema";
import { addressOf } from "../api/targets";
import { useTraces } from "../api/traces";
import { link } from "../lib/router";
import { ActionButton } from "../ui/Actions";
import { State } from "../ui/Badge";
import { Card } from "../ui/layout";
import { Notice } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { Time } from "../ui/values";
import { isChat } from "./Chat";
import { RecoverDialog } from "./dialogs";
import { useEndpoints, useSummaries } from "./Endpoints";
import { useMay } from "./session";
import { hasStop, waitText } from "./stops";
import { absenceText } from "./words";

/** What became of an event at the endpoints for which the list of events has no row. */
export function Absences({ idOrKey, endpoint }: { idOrKey: string; endpoint?: string }) {
  const { data: traces = [], error } = useTraces(idOrKey, endpoint);
  const endpoints = useEndpoints();
  const summaries = useSummaries();
  const operates = useMay("operate");
  const named = (destination: string) => endpoints?.find(({ name }) => name === destination);
  function recoverOffer(trace: EventTrace, row: EventFate) {
    const preset = presetFor(trace, row);
    const stops = summaries?.find(({ name }) => name === row.destination)?.send_status?.stops;
    if (!operates || !preset || !stops || hasStop(stops, "ON_HOLD", "CLOSED")) return false;
    return { label: "Recover", opens: <RecoverDialog name={row.destination} preset={preset} /> };
  }
  const columns = (trace: EventTrace): Column<EventFate>[] => [
    {
      title: "Endpoint",
      cell: ({ destination }) => (
        <a href={link(["endpoints", destination])}>{addressOf(named(destination)) ?? destination}</a>
      ),
    },
    { title: "State", cell: ({ fate }) => <State of={fate} /> },
    {
      title: "Details",
      cell: (row) => (
        <div class="spread">
          <div class="breakable">
            {row.waiting
              ? waitText(row.waiting, "", isChat(named(row.destination)))
              : absenceText(row.fate, trace.entry_removed)}
          </div>
          <ActionButton action={recoverOffer(trace, row)} />
        </div>
      ),
    },
  ];
  if (error) return <Notice tone="warn">The endpoints without this event could not be loaded. {error.message}</Notice>;
  return (
    <>
      {traces.map((trace) => {
        const { event_id, event_type, published_at, fates } = trace;
        const absent = fates.filter(({ message, fate }) => !message || fate === "WITHDRAWN");
        const published = (
          <small>
            Created <Time at={published_at} exact />
          </small>
        );
        return (
          absent.length > 0 && (
            <Card key={event_id} title={`Not in the list: ${event_type || "this event"}`} aside={published}>
              <Table rows={absent} id={(row) => row.message?.id ?? row.destination} columns={columns(trace)} />
            </Card>
          )
        );
      })}
    </>
  );
}
