import { Fragment } from "preact";
import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { GetMessageResponse, Message } from "../api/schema";
import { bytes } from "../lib/format";
import { Card } from "./layout";
import { Loaded } from "./states";
import { Payload, Time } from "./values";

export const HiddenPayload = () => <p class="muted">Payloads are hidden from you.</p>;

type PayloadsProps = { base64: string; name: string; type: string; versions: Record<string, string> };

/** Shows a payload. If the event has newer versions, each one follows under its type. */
export function Payloads({ base64, name, type, versions }: PayloadsProps) {
  const newer = Object.entries(versions).toSorted(([a], [b]) => a.localeCompare(b));
  if (!newer.length) return <Payload base64={base64} name={name} />;
  return [[type, base64] as const, ...newer].map(([version, payload]) => (
    <Fragment key={version}>
      <h3>{version}</h3>
      <Payload base64={payload} name={`${name}-${version}`} />
    </Fragment>
  ));
}

// The payload never changes and may be large, so it is not part of the refresh.
export function PayloadCard({
  message: { id, event_type, content_type, payload_size, payload_removed_at, erased_at, payload_hidden },
}: {
  message: Message;
}) {
  const url = payload_hidden ? "" : api(["messages", id], { include_payload: true });
  const query = useQuery<GetMessageResponse>(url, { live: false });
  return (
    <Card
      title="Payload"
      aside={
        <small>
          {content_type && `${content_type}, `}
          {bytes(payload_size)}
        </small>
      }
      padded
    >
      {payload_removed_at ? (
        <p class="muted">
          {erased_at ? "The payload was erased" : "The payload's retention ended"} <Time at={payload_removed_at} />.
        </p>
      ) : payload_hidden ? (
        <HiddenPayload />
      ) : (
        <Loaded query={query}>
          {({ message }) => (
            <Payloads base64={message?.payload ?? ""} name={id} type={event_type} versions={message?.versions ?? {}} />
          )}
        </Loaded>
      )}
    </Card>
  );
}
