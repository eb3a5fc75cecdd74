import { useState } from "preact/hooks";
import { OperationDialog } from "../actions/OperationDialog";
import { Progress } from "../actions/Progress";
import { api } from "../api/client";
import { isOpen } from "../api/operations";
import { usePage, usePart, useQuery } from "../api/query";
import type { ListOperationsResponse, ListUndoneChangesResponse, RestoredBackup, UndoneChange } from "../api/schema";
import { count, plural, words } from "../lib/format";
import { Store, useStore } from "../lib/store";
import { useRights } from "../shell/session";
import { ActionButton } from "../ui/Actions";
import { State } from "../ui/Badge";
import { TextField } from "../ui/controls";
import { Card } from "../ui/layout";
import { warningNotices } from "../ui/states";
import { type Column, PagedTable } from "../ui/Table";
import { Time } from "../ui/values";

/** The numbers of the ticked changes. They outlast the page, so that the operator can look elsewhere in between. */
const mistakes = new Store<number[]>([]);

const columns: Column<UndoneChange>[] = [
  { title: "Number", numeric: true, cell: (row) => row.number },
  { title: "Time", minor: true, cell: (row) => <Time at={row.at} exact /> },
  { title: "By", minor: true, cell: (row) => row.actor },
  { title: "Kind", cell: (row) => words(row.kind) },
  { title: "Namespace", cell: (row) => row.namespace },
  { title: "What", cell: (row) => row.description },
  {
    title: "State",
    cell: (row) => (
      <>
        <State of={row.state} />
        <small>{row.detail}</small>
      </>
    ),
  },
];

/** What a restore has undone, for a cluster that awaits its resume. */
export function UndoneChanges({ restored }: { restored: RestoredBackup }) {
  const lists = useRights().mayCall("ListUndoneChanges") && Number(restored.changes) > 0;
  return (
    <>
      {warningNotices(restored.changes_unknown)}
      {lists && <Changes restored={restored} />}
    </>
  );
}

function Changes({ restored: { changes, changes_waiting, restored_at = "" } }: { restored: RestoredBackup }) {
  const query = usePage(["cluster", "undone-changes"], {}, (page: ListUndoneChangesResponse) => page.changes);
  const repeats = useQuery<ListOperationsResponse>(api(["operations"], { kind: "repeat_changes", page_size: 1 }));
  // The backup may have a repeat that followed an earlier restore.
  const last = usePart(repeats)?.operations.find((op) => Date.parse(op.registered_at ?? "") >= Date.parse(restored_at));
  const ticked = useStore(mistakes);
  const waits = Number(changes_waiting) > 0;
  const offered = useRights().may("repeat_changes") && waits && !(last && isOpen(last));
  const rows = query.data?.rows ?? [];
  function tick(selected: UndoneChange[]) {
    const onOtherPages = ticked.filter((number) => !rows.some((row) => Number(row.number) === number));
    mistakes.set([...onOtherPages, ...selected.map((row) => Number(row.number))]);
  }
  const repeat = { label: "Repeat the changes", opens: <RepeatDialog ticked={ticked} /> };
  return (
    <Card title="Undone changes" aside={<ActionButton action={offered && repeat} look="primary" />}>
      <div class="padded">
        <p>
          Waiting: {count(changes_waiting)} of {plural(changes, "change")}.{" "}
          {offered && `Tick the mistakes, which stay undone, and repeat the rest. Ticked: ${count(ticked.length)}.`}
        </p>
        {waits && last && <Progress operation={last} />}
      </div>
      <PagedTable
        query={query}
        columns={columns}
        id={(row) => row.number}
        selected={rows.filter((row) => ticked.includes(Number(row.number)))}
        selectable={(row) => row.state === "WAITING"}
        onSelect={offered ? tick : undefined}
      />
    </Card>
  );
}

/** Writes numbers with ranges, such as 3,7-9, because the API limits the text's length. */
function withRanges(numbers: number[]) {
  const all = new Set(numbers);
  const firsts = numbers.filter((number) => !all.has(number - 1)).sort((a, b) => a - b);
  const lasts = numbers.filter((number) => !all.has(number + 1)).sort((a, b) => a - b);
  return firsts.map((first, i) => (first === lasts[i] ? first : `${first}-${lasts[i]}`)).join(",");
}

function RepeatDialog({ ticked }: { ticked: number[] }) {
  const [leave_out, setLeaveOut] = useState(withRanges(ticked));
  const label = "Repeat the changes";
  const order = { repeat_changes: { leave_out } };
  return (
    <OperationDialog title={label} label={label} order={order} onCreated={() => mistakes.set([])}>
      <p>The waiting changes are made again, in their order. Only another restore takes a repeated change back.</p>
      <TextField
        label="Leave out"
        name="repeat_changes.leave_out"
        hint="Numbers and ranges, such as 3,7-9. What depends on them is left out too."
        value={leave_out}
        onValue={setLeaveOut}
      />
    </OperationDialog>
  );
}
