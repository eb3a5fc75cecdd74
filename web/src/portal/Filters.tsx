import { useContext } from "preact/hooks";
import { randomHex } from "../api/operations";
import type { Subscribe } from "../api/schema";
import { Button, IconButton } from "../ui/controls";
import { Card } from "../ui/layout";
import { Link } from "./session";

/** `stored` has the values that the text was made from. One of them may contain a comma. */
type Row = { id: string; name: string; values: string; stored?: string[] };

export const filterRows = (subscribe?: Subscribe): Row[] =>
  Object.entries(subscribe?.attributes ?? {}).map(([name, list]) => {
    const stored = list.map(String);
    return { id: name, name, values: stored.join(", "), stored };
  });

function valuesOf({ values, stored }: Row) {
  if (values === stored?.join(", ")) return stored;
  return values
    .split(",")
    .map((value) => value.trim())
    .filter(Boolean);
}

export function filterSettings(rows: Row[]) {
  const names = rows.map(({ name }) => name.trim());
  const twice = names.find((name, i) => names.indexOf(name) < i);
  if (twice) throw new Error(`The attribute ${twice} is listed twice. Put its values in one row.`);
  return Object.fromEntries(rows.map((row) => [row.name.trim(), valuesOf(row)]));
}

export function FilterFields({ rows, onRows }: { rows: Row[]; onRows: (rows: Row[]) => void }) {
  const change = (row: Row, fields: Partial<Row>) =>
    onRows(rows.map((one) => (one === row ? { ...row, ...fields } : one)));
  const { attributes } = useContext(Link);
  const unused = attributes.map(({ name }) => name).filter((name) => !rows.some((row) => row.name === name));
  const add = () => onRows([...rows, { id: randomHex(), name: unused[0] ?? "", values: "" }]);
  const canAdd = !attributes.length || unused.length > 0;
  return (
    <Card title="Filters" aside={canAdd && <Button onClick={add}>Add filter</Button>} padded>
      <small>
        An event is sent only if it has each of these attributes, with one of the values. Separate values with commas.
      </small>
      {rows.map((row, i) => (
        <div key={row.id} class="header-row">
          {attributes.length ? (
            <select
              aria-label={`Attribute of filter ${i + 1}`}
              value={row.name}
              onChange={(event) => change(row, { name: event.currentTarget.value })}
            >
              {[row.name, ...unused].sort().map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          ) : (
            <input
              aria-label={`Attribute of filter ${i + 1}`}
              placeholder="Attribute"
              required
              value={row.name}
              onInput={(event) => change(row, { name: event.currentTarget.value })}
            />
          )}
          <input
            aria-label={`Values of filter ${i + 1}`}
            placeholder="Values"
            required
            value={row.values}
            onInput={(event) => change(row, { values: event.currentTarget.value })}
          />
          <IconButton
            icon="close"
            label={`Remove filter ${i + 1}`}
            onClick={() => onRows(rows.filter((one) => one !== row))}
          />
          <small>{attributes.find(({ name }) => name === row.name)?.description}</small>
        </div>
      ))}
    </Card>
  );
}
