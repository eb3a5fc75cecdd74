import { OperationDialog } from "../actions/OperationDialog";
import { groupName, Progress, ProgressBar, progressText } from "../actions/Progress";
import { api } from "../api/client";
import { errorText, refusalText } from "../api/errors";
import { isOpen, kindOf } from "../api/operations";
import { usePage, useQuery } from "../api/query";
import type {
  ListOperationsResponse,
  Operation,
  OperationSample,
  OperationState,
  OperationTarget,
} from "../api/schema";
import { type Draft, isDraft } from "../lib/draft";
import { sentence, words } from "../lib/format";
import { link, useParams } from "../lib/router";
import { useRights } from "../shell/session";
import { State } from "../ui/Badge";
import { Button } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { SelectFilter, TextFilter } from "../ui/filters";
import { Card, Facts, PageHeader } from "../ui/layout";
import { Empty, Loaded } from "../ui/states";
import { type Column, PagedTable, Table } from "../ui/Table";
import { Amount, Code, Copyable, MessageLink, prose, Time } from "../ui/values";

const states: OperationState[] = [
  "REGISTERED",
  "APPLYING",
  "COMPLETED",
  "COMPLETED_WITH_OUTSTANDING",
  "REJECTED",
  "CANCELLED",
];

/** Flattens the parameters that are set into labels and values. */
function labelled(parameters: Draft): [string, string][] {
  return Object.entries(parameters).flatMap(([name, value]) => {
    if (isDraft(value)) return labelled(value);
    const text = Array.isArray(value) ? value.join(" ") : String(value);
    const set = (value || name === "slot" || name === "shard") && !text.endsWith("_UNSPECIFIED");
    return set ? [[words(name), value === true ? "Yes" : text]] : [];
  });
}

function shown([label, text]: [string, string]) {
  if (/^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(text)) return [label, <Time key={label} at={text} exact />];
  return [label, text.length > 400 ? <Code>{text}</Code> : text];
}

function titleOf(operation: Operation) {
  const { kind, parameters } = kindOf(operation);
  const subject = labelled(parameters).find(([label]) =>
    ["Destination", "Subscription", "Stream", "Node id", "Namespace"].includes(label),
  );
  return words(kind) + (subject ? `: ${subject[1]}` : "") + (parameters.dry_run ? " (dry run)" : "");
}

const columns: Column<Operation>[] = [
  {
    title: "Operation",
    cell: (row) => (
      <>
        <a href={link(["operations", row.operation_id])}>{titleOf(row)}</a>
        <small class="clipped">{row.reason}</small>
      </>
    ),
  },
  { title: "State", cell: (row) => <State of={row.state} /> },
  {
    title: "Progress",
    minor: true,
    cell: (row) => (
      <>
        {progressText(row)}
        {isOpen(row) && <ProgressBar operation={row} />}
      </>
    ),
  },
  { title: "Actor", minor: true, cell: (row) => row.actor },
  { title: "Registered", numeric: true, minor: true, cell: (row) => <Time at={row.registered_at} /> },
];

export function OperationsPage() {
  const { state, actor } = useParams();
  const query = usePage("operations", { state, actor }, (page: ListOperationsResponse) => page.operations);
  const empty = (
    <Empty icon="clock" title="No operations">
      {state || actor ? "None match these filters." : "Replays, purges, pauses and decisions are recorded here."}
    </Empty>
  );
  return (
    <>
      <PageHeader title="Operations" about="Who did what, and why." />
      <div class="filters">
        <TextFilter param="actor" label="Actor" />
        <SelectFilter param="state" all="Any state" values={states} />
      </div>
      <Card>
        <PagedTable query={query} id={(row) => row.operation_id} columns={columns} empty={empty} />
      </Card>
    </>
  );
}

const targetColumns: Column<OperationTarget>[] = [
  {
    title: "Group",
    cell: (row) => (
      <>
        {groupName(row)}
        <small>{prose(row.error ? errorText(row.error) : row.note)}</small>
      </>
    ),
  },
  { title: "State", cell: (row) => <State of={row.state} /> },
  { title: "Position", minor: true, cell: (row) => <code>{row.position}</code> },
  { title: "Applied", numeric: true, cell: (row) => <Amount of={row.progress?.applied} /> },
  { title: "Skipped", numeric: true, minor: true, cell: (row) => <Amount of={row.progress?.skipped} /> },
  { title: "Refused", numeric: true, minor: true, cell: (row) => <Amount of={row.progress?.failed} /> },
];

const sampleColumns: Column<OperationSample>[] = [
  { title: "Message", cell: (row) => <MessageLink id={row.message_id} /> },
  { title: "Result", cell: (row) => sentence(refusalText(row.refused)) || <State of={row.state} /> },
];

export function OperationPage({ id }: { id: string }) {
  return (
    <Loaded query={useQuery<Operation>(api(["operations", id]))}>
      {(operation) => <OperationView operation={operation} />}
    </Loaded>
  );
}

function OperationView({ operation }: { operation: Operation }) {
  const { operation_id, targets } = operation;
  const { mayCall } = useRights();
  const sample = targets
    .flatMap((target) => target.sample)
    .filter((row) => row.message_id)
    .slice(0, 10);
  function stop() {
    openDialog(
      <OperationDialog title="Stop this operation" label="Stop" danger order={{ cancel_operation: { operation_id } }}>
        <p>What it has already done stays.</p>
      </OperationDialog>,
    );
  }
  return (
    <>
      <PageHeader
        title={titleOf(operation)}
        parent="operations"
        badge={<State of={operation.state} />}
        about={<Copyable text={operation_id} />}
      >
        {operation.cancellable && (
          <Button look="danger" onClick={stop}>
            Stop
          </Button>
        )}
      </PageHeader>
      <div class="halves">
        <Card title="Progress" padded>
          <Progress operation={operation} />
        </Card>
        <Card title="Request" padded>
          <Facts
            of={{
              Who: operation.actor,
              Why: operation.reason,
              ...Object.fromEntries(labelled(kindOf(operation).parameters).map(shown)),
            }}
          />
        </Card>
      </div>
      {(targets.length > 1 || targets.some(({ error, note }) => error || note)) && (
        <Card title={targets.length > 1 ? "Shards" : "Details"}>
          <Table rows={targets} id={groupName} columns={targetColumns} />
        </Card>
      )}
      {sample.length > 0 && mayCall("GetMessage") && (
        <Card title="First messages">
          <Table
            rows={sample}
            id={(row) => `${row.message_id}-${row.generation}/${row.attempt}`}
            columns={sampleColumns}
          />
        </Card>
      )}
    </>
  );
}
