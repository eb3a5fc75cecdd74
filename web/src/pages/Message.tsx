import { PurgeDialog, ReplayDialog } from "../actions/deadLetters";
import { decisionOn } from "../actions/remedies";
import { CancelMessageDialog, RescheduleDialog } from "../actions/Schedule";
import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { GetMessageResponse, Message, Waiting } from "../api/schema";
import { delayedTo, laneName, link } from "../lib/router";
import { useRights } from "../shell/session";
import { ActionButton } from "../ui/Actions";
import { State } from "../ui/Badge";
import { Button } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { Card, Facts, PageHeader } from "../ui/layout";
import { PayloadCard } from "../ui/PayloadCard";
import { Empty, Loaded, Notice } from "../ui/states";
import { Copyable, LaneLink, prose, Time } from "../ui/values";
import { traceLink } from "./links";
import { StopList } from "./Stops";
import { Timeline } from "./Timeline";

export function MessagePage({ id }: { id: string }) {
  return (
    <Loaded query={useQuery<GetMessageResponse>(api(["messages", id], { include_request_headers: true }))}>
      {({ message }) => message && <MessageView message={message} />}
    </Loaded>
  );
}

type Props = { message: Message };

function titleOf({ destination }: Message) {
  if (delayedTo(destination)) return laneName(destination);
  return destination ? `Message to ${destination}` : "Message";
}

function MessageView({ message }: Props) {
  const { id, state, tombstone } = message;
  const resending = message.earlier_delivery_at && state !== "DELIVERED";
  return (
    <>
      <PageHeader
        title={titleOf(message)}
        parent="messages"
        badge={<State of={state} />}
        about={<Copyable text={id} />}
      >
        {!tombstone && <Actions message={message} />}
      </PageHeader>
      {message.withdrawn_at && (
        <Notice tone="warn">
          Its event was withdrawn on <Time at={message.withdrawn_at} exact />. Only a replay by a message's ID still
          sends it.
        </Notice>
      )}
      {resending && (
        <Notice tone="good">
          It was delivered on <Time at={message.earlier_delivery_at} exact />. The state above is that of a resend.
        </Notice>
      )}
      {message.covered_by && !resending && (
        <Notice tone="info">
          <a href={link(["messages", message.covered_by])}>Another message</a> has delivered this event or taken it
          over.
        </Notice>
      )}
      {message.waiting && <WaitingNotice message={message} waiting={message.waiting} />}
      {message.possible_duplicate && !resending && (
        <Notice tone="warn">
          Possible duplicate: the receiver may have acted on an attempt that got an error or no definite answer, or on
          an earlier delivery.
        </Notice>
      )}
      {message.had_receiver_error && !message.possible_duplicate && state !== "DELIVERED" && (
        <Notice tone="warn">The receiver answered with an error, and may have acted on the message before that.</Notice>
      )}
      {tombstone ? (
        <Card>
          <Empty icon="failed" title={tombstone.actor ? `Purged by ${tombstone.actor}` : "Removed by retention"}>
            <Time at={tombstone.removed_at} exact />
          </Empty>
        </Card>
      ) : (
        <div class="halves">
          <div class="stack">
            {message.generations.toReversed().map((generation) => (
              <Timeline key={generation.number} generation={generation} message={message} />
            ))}
          </div>
          <div class="stack">
            <Details message={message} />
            <PayloadCard message={message} />
          </div>
        </div>
      )}
    </>
  );
}

function WaitingNotice({ message, waiting }: Props & { waiting: Waiting }) {
  const { explanation, until, behind_message_id, stops = [] } = waiting;
  const { may } = useRights();
  if (stops.length)
    return (
      <Notice tone="warn">
        <StopList stops={stops} subject={{ destination: message.destination, subscribes: !!message.stream }} />
      </Notice>
    );
  return (
    <Notice tone="info">
      <div class="spread">
        <div>
          <span class="breakable">{prose(explanation)}</span>{" "}
          {behind_message_id && <a href={link(["messages", behind_message_id])}>Open that message</a>}
          {until && (
            <small>
              Until <Time at={until} exact />
            </small>
          )}
        </div>
        <ActionButton action={may("resolve") && decisionOn(waiting, message.id)} />
      </div>
    </Notice>
  );
}

function Actions({ message }: Props) {
  const { id, state } = message;
  const { may, mayCall } = useRights();
  const changes = state === "SCHEDULED" && !message.subscription;
  const scope = { message_ids: [id] };
  const replay = (
    <ReplayDialog
      scope={scope}
      destinations={[message.destination]}
      expired={state === "EXPIRED"}
      withdrawn={!!message.withdrawn_at}
    />
  );
  const ended = ["DEAD_LETTERED", "EXPIRED", "DELIVERED"].includes(state);
  return (
    <>
      <ActionButton
        action={changes && mayCall("Cancel") && { label: "Cancel", opens: <CancelMessageDialog message={message} /> }}
      />
      <ActionButton
        action={
          changes && mayCall("Reschedule") && { label: "Reschedule", opens: <RescheduleDialog message={message} /> }
        }
      />
      {ended && may("purge") && (
        <Button look="danger" onClick={() => openDialog(<PurgeDialog scope={scope} />)}>
          Purge
        </Button>
      )}
      {ended && may("replay") && (
        <Button look="primary" onClick={() => openDialog(replay)}>
          Replay
        </Button>
      )}
      {state === "UNCERTAIN" && (
        <a class="button primary" href={link(["uncertain"], { message: id })}>
          Open in the inbox
        </a>
      )}
    </>
  );
}

function Details({ message }: Props) {
  const { receiver_key, stream, entry_id, attributes, headers } = message;
  const delayed = delayedTo(message.destination);
  const expiry = message.generations.at(-1)?.expire_at;
  return (
    <Card title="Details" padded>
      <Facts
        of={{
          Destination: !delayed && <LaneLink name={message.destination} />,
          Stream: delayed && <a href={link(["streams", delayed])}>{delayed}</a>,
          Accepted: <Time at={message.accepted_at} exact />,
          Expires: expiry && <Time at={expiry} exact />,
          "Idempotency key": message.idempotency_key && <Copyable text={message.idempotency_key} />,
          ...(receiver_key && !delayed && { [receiver_key.name]: <Copyable text={receiver_key.value} /> }),
          "Ordering key": message.ordering_key,
          Entry: entry_id && (
            <a href={link(["streams", stream, entry_id])}>
              {entry_id} of {stream}
            </a>
          ),
          "Event ID": message.event_id && <Copyable text={message.event_id} />,
          [delayed ? "Receivers" : "Other receivers"]: stream && (
            <a href={traceLink(message.event_id)}>What became of the event</a>
          ),
          "Event type": message.event_type,
          Erased: message.erased_at && <Time at={message.erased_at} exact />,
          Trace: message.traceparent && <Copyable text={message.traceparent} />,
        }}
      />
      {Object.keys(attributes).length > 0 && (
        <>
          <h3>Attributes</h3>
          <Facts of={attributes} />
        </>
      )}
      {Object.keys(headers).length > 0 && (
        <>
          <h3>Headers</h3>
          <Facts of={headers} />
        </>
      )}
    </Card>
  );
}
