import type { EventFate } from "../api/schema";
import { addressOf } from "../api/targets";
import { useTraces } from "../api/traces";
import { link } from "../lib/router";
import { State } from "../ui/Badge";
import { Card } from "../ui/layout";
import { Notice } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { Time } from "../ui/values";
import { isChat } from "./Chat";
import { useEndpoints } from "./Endpoints";
import { useMay } from "./session";
import { waitText } from "./stops";
import { absenceText } from "./words";

/** The endpoints that are not sent an event, each with the reason. The list of events shows the others. */
export function Absences({ idOrKey, endpoint }: { idOrKey: string; endpoint?: string }) {
  const { data: traces = [], error } = useTraces(idOrKey, endpoint);
  const endpoints = useEndpoints();
  const operates = useMay("operate");
  const named = (destination: string) => endpoints?.find(({ name }) => name === destination);
  const columns = (entryRemoved: boolean): Column<EventFate>[] => [
    {
      title: "Endpoint",
      cell: ({ destination }) => (
        <a href={link(["endpoints", destination])}>{addressOf(named(destination)) ?? destination}</a>
      ),
    },
    { title: "State", cell: ({ fate }) => <State of={fate} /> },
    {
      title: "Why",
      cell: ({ destination, fate, waiting }) =>
        waiting ? waitText(waiting, "", isChat(named(destination))) : absenceText(fate, entryRemoved, operates),
    },
  ];
  if (error) return <Notice tone="warn">The endpoints without this event could not be loaded. {error.message}</Notice>;
  return (
    <>
      {traces.map(({ event_id, event_type, published_at, entry_removed, fates }) => {
        const absent = fates.filter(({ message, fate }) => !message || fate === "WITHDRAWN");
        const published = (
          <small>
            Created <Time at={published_at} exact />
          </small>
        );
        return (
          absent.length > 0 && (
            <Card key={event_id} title={`Not sent: ${event_type || "this event"}`} aside={published}>
              <Table rows={absent} id={(row) => row.message?.id ?? row.destination} columns={columns(entry_removed)} />
            </Card>
          )
        );
      })}
    </>
  );
}
