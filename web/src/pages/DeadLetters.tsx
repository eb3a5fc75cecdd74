import { useState } from "preact/hooks";
import { PurgeDialog, ReplayDialog } from "../actions/deadLetters";
import { api, find } from "../api/client";
import { usePage, useQuery } from "../api/query";
import type { DeadLetter, ListDeadLettersResponse, Subscription, TerminalReason } from "../api/schema";
import { explainError, storedError } from "../lib/failures";
import { words } from "../lib/format";
import { navigate, useParams, withParams } from "../lib/router";
import { useRights } from "../shell/session";
import { Badge } from "../ui/Badge";
import { Button, CheckField } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { PeriodFilter, SelectFilter, Tabs, TextFilter } from "../ui/filters";
import { Card, PageHeader } from "../ui/layout";
import { Empty, Notice } from "../ui/states";
import { type Column, PagedTable } from "../ui/Table";
import { LaneLink, MessageLink, Time } from "../ui/values";
import { DeadLetterCounts } from "./DeadLetterCounts";
import { ExpiredNote } from "./ExpiredNote";

const deadLetterReasons: TerminalReason[] = [
  "PERMANENT_FAILURE",
  "EXHAUSTED",
  "UNCERTAINTY_GIVEN_UP",
  "OPERATOR_GAVE_UP",
  "LANE_CLOSED",
  "LIFETIME",
];
const expiryReasons: TerminalReason[] = ["EXPIRE_AT", "LIFETIME"];

const idOf = (row: DeadLetter) => `${row.message_id}-${row.generation}`;

const columns: Column<DeadLetter>[] = [
  { title: "Message", cell: (row) => <MessageLink id={row.message_id} note={row.idempotency_key} /> },
  { title: "Destination", minor: true, cell: (row) => <LaneLink name={row.destination} /> },
  { title: "Event type", minor: true, cell: (row) => row.event_type },
  {
    title: "Error",
    cell: (row) => (
      <div class="inline">
        <div>
          <span class="breakable">
            {row.error.startsWith(row.last_error_class) ? explainError(row.error) : row.error}
          </span>
          <small>{words(row.reason)}</small>
        </div>
        {row.replayed_as > 0 && <Badge tone="info">Replayed</Badge>}
        {!row.replayed_as && row.covered_by && (
          <Badge tone="info">{row.covered_by === row.message_id ? "Delivered earlier" : "Covered"}</Badge>
        )}
        {(row.possible_duplicate || row.had_receiver_error) && <Badge tone="warn">May have arrived</Badge>}
        {row.held && <Badge tone="plain">Export pending</Badge>}
      </div>
    ),
  },
  { title: "Attempts", numeric: true, minor: true, cell: (row) => row.attempt_count },
  { title: "Failed", numeric: true, minor: true, cell: (row) => <Time at={row.failed_at} /> },
];

export function DeadLettersPage() {
  const { state, reason, error, status, selector, type, after, before, hide_replayed, ...params } = useParams();
  // The dead letters of a push subscription are kept by its destination.
  const named = params.subscription ? api(["subscriptions", params.subscription]) : "";
  const pushesTo = useQuery(named, { load: find<Subscription>, live: false }).data?.destination;
  const destination = pushesTo || params.destination;
  const subscription = pushesTo ? undefined : params.subscription;
  const expired = state === "EXPIRED";
  const reasons = expired ? expiryReasons : deadLetterReasons;
  const filter = {
    destination,
    subscription,
    error: error && storedError(error),
    error_class: status && `HTTP_${status}`,
    selector,
    event_type: type,
    failed_after: after,
    failed_before: before,
    state: expired ? ("EXPIRED" as const) : undefined,
    reason: reasons.find((known) => known === reason),
  };
  const query = usePage(
    "deadLetters",
    { ...filter, unreplayed: Boolean(hide_replayed) },
    (response: ListDeadLettersResponse) => response.dead_letters,
  );
  const { may, seesPayloads } = useRights();

  // A selection belongs to the filters that it was made under, and lasts across their pages.
  const view = JSON.stringify([filter, hide_replayed]);
  const [selections, setSelections] = useState<Record<string, DeadLetter[]>>({});
  const selected = (selections[view] ?? []).map(
    (row) => query.data?.rows.find((fresh) => idOf(fresh) === idOf(row)) ?? row,
  );
  const replayed = selected.filter((row) => row.replayed_as).length;
  const select = (rows: DeadLetter[]) => setSelections({ [view]: rows });

  const which = selected.length ? `${selected.length} selected` : "all";
  const dialog = {
    scope: selected.length ? { message_ids: [...new Set(selected.map((row) => row.message_id))] } : { filter },
    onCreated: () => select([]),
  };
  const none = !query.data?.rows.length;
  const empty = (
    <Empty icon="check" title={expired ? "No expired messages" : "No dead letters"}>
      {Object.values({ ...filter, state: hide_replayed }).some(Boolean)
        ? "None match these filters."
        : "Messages that cannot be delivered appear here."}
    </Empty>
  );
  return (
    <>
      <PageHeader title="Dead letters" about="Messages that failed for good, newest first.">
        {selected.length > 0 && <Button onClick={() => select([])}>Clear selection</Button>}
        {may("purge") && (
          <Button
            look="danger"
            disabled={none}
            onClick={() => openDialog(<PurgeDialog {...dialog} replayed={replayed} />)}
          >
            Purge {which}
          </Button>
        )}
        {may("replay") && (
          <Button
            look="primary"
            disabled={none}
            onClick={() =>
              openDialog(
                <ReplayDialog
                  {...dialog}
                  destinations={(selected.length ? selected : (query.data?.rows ?? [])).map((row) => row.destination)}
                  expired={selected.some((row) => row.reason === "EXPIRE_AT")}
                />,
              )
            }
          >
            Replay {which}
          </Button>
        )}
      </PageHeader>
      <div class="filters">
        <Tabs param="state" options={{ "": "Failed", EXPIRED: "Expired" }} />
        <TextFilter param="destination" label="Destination" excludes="subscription" />
        <TextFilter param="subscription" label="Subscription" excludes="destination" />
        {seesPayloads && <TextFilter param="error" label="Error contains" />}
        <TextFilter param="status" label="HTTP status" />
        <TextFilter param="type" label="Event type" />
        <SelectFilter param="reason" all="Any reason" values={reasons} />
        <PeriodFilter event="Failed" />
        {selector && <Button onClick={() => navigate(withParams({ selector: undefined }))}>Show all causes</Button>}
        <CheckField
          label="Hide replayed"
          value={!!hide_replayed}
          onValue={(hide) => navigate(withParams({ hide_replayed: hide }))}
        />
      </div>
      {pushesTo && <Notice tone="plain">These are all dead letters of {pushesTo}, to which it pushes.</Notice>}
      {!expired && !selector && !filter.reason && <ExpiredNote filter={filter} />}
      {expired && !subscription && filter.reason !== "EXPIRE_AT" && (
        <Notice tone="plain">
          What a destination's lifetime has ended is listed here, but counts as a dead letter.
        </Notice>
      )}
      <DeadLetterCounts filter={filter} />
      <Card>
        <PagedTable
          query={query}
          id={idOf}
          columns={columns}
          empty={empty}
          selected={selected}
          onSelect={may("replay") ? select : undefined}
        />
      </Card>
    </>
  );
}
