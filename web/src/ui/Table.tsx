import type { ComponentChildren } from "preact";
import type { PageQuery } from "../api/query";
import { useParams, withParams } from "../lib/router";
import { Empty, Loaded } from "./states";

/** A `minor` column is hidden where there is little room. */
export type Column<Row> = { title: string; cell: (row: Row) => ComponentChildren; numeric?: boolean; minor?: boolean };

type Props<Row> = {
  columns: Column<Row>[];
  id: (row: Row) => string | number;
  empty?: ComponentChildren;
  selected?: Row[];
  onSelect?: (rows: Row[]) => void;
  /** By default every row can be selected. */
  selectable?: (row: Row) => boolean;
  /** By default a click on a row follows its first link. */
  onOpen?: (row: Row) => void;
};

export function Table<Row>({
  rows,
  columns,
  id,
  empty,
  selected = [],
  onSelect,
  selectable = () => true,
  onOpen,
}: Props<Row> & { rows: Row[] }) {
  if (!rows.length) return <>{empty}</>;
  const isSelected = (row: Row) => selected.some((other) => id(other) === id(row));
  const choices = rows.filter(selectable);
  const all = choices.length > 0 && choices.every(isSelected);
  const elsewhere = selected.filter((other) => !rows.some((row) => id(row) === id(other)));
  const toggled = (row: Row) =>
    isSelected(row) ? selected.filter((other) => id(other) !== id(row)) : [...selected, row];
  const classOf = ({ numeric, minor }: Column<Row>) => `${numeric ? "numeric" : ""} ${minor ? "minor" : ""}`;
  function open({ target }: Event, row: Row) {
    if (!(target instanceof Element) || target.closest("a, button, .select") || getSelection()?.toString()) return;
    if (onOpen) onOpen(row);
    else target.closest("tr")?.querySelector("a")?.click();
  }
  return (
    <div class="table">
      <table>
        <thead>
          <tr>
            {onSelect && (
              <th class="select">
                <input
                  type="checkbox"
                  aria-label="Select this page"
                  checked={all}
                  onChange={() => onSelect(all ? elsewhere : [...elsewhere, ...choices])}
                />
              </th>
            )}
            {columns.map((column) => (
              <th key={column.title} class={classOf(column)}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={id(row)} class={isSelected(row) ? "selected" : ""} onClick={(event) => open(event, row)}>
              {onSelect && (
                <td class="select">
                  <input
                    type="checkbox"
                    aria-label={`Select ${id(row)}`}
                    checked={isSelected(row)}
                    disabled={!selectable(row)}
                    onChange={() => onSelect(toggled(row))}
                  />
                </td>
              )}
              {columns.map((column) => (
                <td key={column.title} class={classOf(column)}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export function PagedTable<Row>({ query, empty, ...props }: Props<Row> & { query: PageQuery<Row> }) {
  const { page = "" } = useParams();
  const gap = (
    <Empty icon="search" title="Nothing on this page">
      Other pages may have matches.
    </Empty>
  );
  if (query.emptyPages && !query.data && !query.error)
    return (
      <p class="padded muted" role="status">
        Searching… page {query.emptyPages + 1}
      </p>
    );
  return (
    <Loaded query={query}>
      {({ rows, next }) => (
        <>
          <Table {...props} rows={rows} empty={page || next ? gap : empty} />
          {(page || next) && <Pager page={page} next={next} />}
        </>
      )}
    </Loaded>
  );
}

// Page tokens only lead forwards, so the way back is remembered.
const previousPages = new Map<string, string>();

function Pager({ page, next }: { page: string; next: string }) {
  const previous = previousPages.get(page);
  function forward() {
    previousPages.set(next, page);
    scrollTo(0, 0);
  }
  return (
    <footer class="buttons">
      {page && (
        <a class="button" href={withParams({})}>
          First page
        </a>
      )}
      {previous && (
        <a class="button" href={withParams({ page: previous })}>
          Previous
        </a>
      )}
      {next && (
        <a class="button" href={withParams({ page: next })} onClick={forward}>
          Next
        </a>
      )}
    </footer>
  );
}
