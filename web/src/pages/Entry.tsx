import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { EntryMessage, GetEntryResponse } from "../api/schema";
import { link } from "../lib/router";
import { State } from "../ui/Badge";
import { Card, Facts, PageHeader } from "../ui/layout";
import { HiddenPayload, Payloads } from "../ui/PayloadCard";
import { Loaded, Notice } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { Copyable, MessageLink, Time } from "../ui/values";
import { traceLink } from "./links";

const columns: Column<EntryMessage>[] = [
  { title: "Message", cell: (row) => <MessageLink id={row.message_id} /> },
  {
    title: "Subscription",
    cell: ({ subscription }) => <a href={link(["subscriptions", subscription])}>{subscription}</a>,
  },
];

export function EntryPage({ stream, id }: { stream: string; id: string }) {
  return (
    <>
      <PageHeader
        title={`Entry ${id}`}
        parent="streams"
        about={
          <>
            In <a href={link(["streams", stream])}>{stream}</a>
          </>
        }
      />
      <Loaded query={useQuery<GetEntryResponse>(api(["streams", stream, "entries", id]), { live: false })}>
        {({ entry, messages }) => (
          <div class="halves">
            {entry ? (
              <Card title="Content" aside={entry.withdrawn && <State of="WITHDRAWN" />} padded>
                <Facts
                  of={{
                    Published: <Time at={entry.published_at} exact />,
                    Expires: entry.expire_at && <Time at={entry.expire_at} exact />,
                    Erased: entry.erased_at && <Time at={entry.erased_at} exact />,
                    "Event ID": entry.event_id && <Copyable text={entry.event_id} />,
                    "Event type": entry.event_type,
                    Versions: entry.versions.join(", "),
                    "Ordering key": entry.ordering_key,
                    "Idempotency key": entry.idempotency_key,
                    ...entry.attributes,
                  }}
                />
                {entry.payload_hidden ? (
                  <HiddenPayload />
                ) : (
                  <Payloads
                    base64={entry.payload}
                    name={`${stream}-${id}`}
                    type={entry.event_type}
                    versions={entry.version_payloads}
                  />
                )}
              </Card>
            ) : (
              <Notice tone="plain">Retention has removed this entry.</Notice>
            )}
            <Card
              title="Messages made of it"
              aside={entry?.event_id && <a href={traceLink(entry.event_id)}>What became of it</a>}
            >
              <Table
                rows={messages}
                id={(row) => row.message_id}
                columns={columns}
                empty={<p class="padded muted">There are none.</p>}
              />
            </Card>
          </div>
        )}
      </Loaded>
    </>
  );
}
