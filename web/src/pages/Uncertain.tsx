import { useState } from "preact/hooks";
import { Resolve } from "../actions/Resolve";
import { usePage } from "../api/query";
import type { ListUncertainAttemptsResponse, UncertainAttempt } from "../api/schema";
import { plural } from "../lib/format";
import { useParams, withParams } from "../lib/router";
import { useRights } from "../shell/session";
import { Button, IconButton } from "../ui/controls";
import { TextFilter } from "../ui/filters";
import { Card, Facts, PageHeader } from "../ui/layout";
import { Empty, Notice } from "../ui/states";
import { type Column, PagedTable } from "../ui/Table";
import { Copyable, MessageLink, Time } from "../ui/values";

const idOf = (row: UncertainAttempt) => `${row.message_id}-${row.generation}`;

const columns: Column<UncertainAttempt>[] = [
  { title: "Message", cell: (row) => <MessageLink id={row.message_id} note={row.idempotency_key} /> },
  {
    title: "Destination",
    cell: (row) => (
      <>
        {row.destination}
        <small>
          <Time at={row.since} />
        </small>
      </>
    ),
  },
  { title: "Cause", minor: true, cell: (row) => <code>{row.cause}</code> },
  {
    title: "Next",
    minor: true,
    cell: (row) =>
      row.next_attempt_at ? (
        <>
          Resend <Time at={row.next_attempt_at} />
        </>
      ) : (
        "Waits for a decision"
      ),
  },
  { title: "Unknown attempts", minor: true, numeric: true, cell: (row) => row.attempts_unknown },
];

export function UncertainPage() {
  const { page, ...params } = useParams(); // a selection lasts across the pages
  return (
    <>
      <PageHeader
        title="Uncertain"
        about="Messages that got no definite answer, oldest first. Select one or more to decide."
      />
      <div class="filters">
        <TextFilter param="destination" label="Destination" />
        <TextFilter param="cause" label="Cause" />
        {params.message && <a href={withParams({ message: undefined })}>Show all messages</a>}
      </div>
      <Inbox key={JSON.stringify(params)} />
    </>
  );
}

function Inbox() {
  const { destination, message, ...params } = useParams();
  const cause = params.cause?.toUpperCase();
  const query = usePage(
    "uncertainAttempts",
    { destination, cause, message_id: message, by_message: true },
    (page: ListUncertainAttemptsResponse) => page.uncertain_attempts,
  );
  const rows = query.data?.rows ?? [];
  const [selection, setSelection] = useState<UncertainAttempt[] | "all">();
  const [summary, setSummary] = useState("");
  const all = selection === "all";
  const selected = all ? rows : (selection ?? rows.slice(0, message ? 1 : 0));
  const [first] = selected;
  const offerAll = useRights().may("resolve") && !message && rows.length > 1;

  function select(next: typeof selection, result = "") {
    setSelection(next);
    setSummary(result);
  }

  const filtered = destination || cause || message;
  const empty = (
    <Empty icon="check" title={filtered ? "No matches" : "Nothing is uncertain"}>
      {filtered ? "No message matches these filters." : "No message waits for evidence or a decision."}
    </Empty>
  );
  return (
    <>
      {summary && <Notice tone="good">{summary}</Notice>}
      <div class={first ? "inbox" : ""}>
        <Card title="Inbox" aside={offerAll && <Button onClick={() => select("all")}>Select all matching</Button>}>
          <PagedTable
            query={query}
            id={idOf}
            columns={columns}
            empty={empty}
            selected={selected}
            onSelect={select}
            onOpen={(row) => select([row])}
          />
        </Card>
        {first && (
          <Card
            title={all ? "All matching messages" : `${plural(selected.length, "message")} selected`}
            aside={<IconButton icon="close" label="Clear selection" onClick={() => select([])} />}
            padded
          >
            {selected.length === 1 && <Known attempt={first} />}
            <Resolve
              attempts={selected}
              filter={all ? { destination, error_class: cause } : undefined}
              onDone={(result) => select([], result)}
            />
          </Card>
        )}
      </div>
    </>
  );
}

function Known({ attempt: { known, receiver_key, last_probe, holds_ordering_key } }: { attempt: UncertainAttempt }) {
  return (
    <Facts
      of={{
        "What is known": known.map((line) => (line.endsWith(".") ? line : `${line}.`)).join(" "),
        ...(receiver_key && { [receiver_key.name]: <Copyable text={receiver_key.value} /> }),
        "Last probe": last_probe?.meaning,
        "Blocks the key": holds_ordering_key,
      }}
    />
  );
}
