import { useState } from "preact/hooks";
import type { CatalogEventType } from "../api/schema";
import { words } from "../lib/format";
import { indentJson } from "../lib/payload";
import { useParams } from "../lib/router";
import { Badge } from "../ui/Badge";
import { CheckField, SelectField } from "../ui/controls";
import { LiveInput, TextFilter } from "../ui/filters";
import { Card, PageHeader } from "../ui/layout";
import { Empty } from "../ui/states";
import { Code } from "../ui/values";
import { useCatalog } from "./session";
import { byType, isOutdated, type Versions } from "./versions";

const findLabel = "Find an event type";
/** A longer list gets a search box. */
const fewTypes = 8;

const matching = (types: CatalogEventType[], text = "") =>
  types.filter(({ name, description }) => `${name} ${description}`.toLowerCase().includes(text.trim().toLowerCase()));

const markOf = ({ retired }: CatalogEventType) => (retired ? "retired" : "deprecated");

export function CatalogPage() {
  const catalog = byType(useCatalog());
  const { find } = useParams();
  const types = catalog.filter((versions) => matching(versions, find).length);
  return (
    <>
      <PageHeader title="Event types" about="What your endpoints can receive." />
      {catalog.length > fewTypes && (
        <div class="filters wide">
          <TextFilter param="find" label={findLabel} />
        </div>
      )}
      <Card>
        {types.length ? (
          <ul class="catalog">
            {types.map((versions) => (
              <Entry key={versions[0].name} versions={versions} />
            ))}
          </ul>
        ) : (
          <Empty icon="search" title="No such event type" />
        )}
      </Card>
    </>
  );
}

function Entry({ versions }: { versions: Versions }) {
  const [shown, setShown] = useState(versions.findLast((version) => !isOutdated(version)) ?? versions[0]);
  return (
    <li>
      <div class="inline">
        <h2 class="mono">{versions[0].name}</h2>
        {isOutdated(shown) && <Badge tone="warn">{words(markOf(shown))}</Badge>}
      </div>
      <VersionChoice label="Version" offered={versions} version={shown} onVersion={setShown} />
    </li>
  );
}

type VersionProps = {
  label: string;
  offered: CatalogEventType[];
  version: CatalogEventType;
  onVersion: (version: CatalogEventType) => void;
};

/** Describes a version of a type, and offers the others. */
export function VersionChoice({ label, offered, version, onVersion }: VersionProps) {
  const { name, description, example, schema, replaces } = version;
  const options = offered.map((one) => [one.name, isOutdated(one) ? `${one.name} (${markOf(one)})` : one.name]);
  return (
    <div class="field">
      {(offered.length > 1 || replaces) && (
        <SelectField
          label={label}
          options={Object.fromEntries(options)}
          value={name}
          onValue={(chosen) => onVersion(offered.find((one) => one.name === chosen) ?? version)}
        />
      )}
      {description && <p>{description}</p>}
      {example && <Document title="Example" json={example} />}
      {schema && <Document title="Schema" json={schema} />}
    </div>
  );
}

/** A catalog may have a megabyte of these, so each is rendered only when it is opened. */
function Document({ title, json }: { title: string; json: string }) {
  const [open, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{title}</summary>
      {open && <Code>{indentJson(json)}</Code>}
    </details>
  );
}

/** The pattern of the group of a type: `invoice.*` for `invoice.paid`. A type without a dot is in no group. */
const groupOf = (name: string) => (name.includes(".") ? `${name.split(".")[0]}.*` : "");

/** The types by the pattern of their group. A type that is alone in its group is listed under the empty pattern. */
function groupsOf(types: CatalogEventType[]) {
  const all = Map.groupBy(types, ({ name }) => groupOf(name));
  return Map.groupBy(types, ({ name }) => (all.get(groupOf(name))?.length === 1 ? "" : groupOf(name)));
}

/** The types and patterns that can be ticked. */
export const choicesOf = (types: CatalogEventType[]) => [...types.map(({ name }) => name), ...groupsOf(types).keys()];

type ChoiceProps = { types: CatalogEventType[]; ticked: string[]; onTicked: (types: string[]) => void };

export function TypeChoice({ types, ticked, onTicked }: ChoiceProps) {
  const [text, setText] = useState("");
  if (!types.length) return null;
  const groups = [...groupsOf(types)]
    .map(([pattern, members]) => ({ pattern, members: matching(members, text) }))
    .filter(({ members }) => members.length);
  return (
    <>
      {types.length > fewTypes && (
        <LiveInput
          label={findLabel}
          value={text}
          onSettled={setText}
          onKeyDown={(event) => event.key === "Enter" && event.preventDefault()}
        />
      )}
      <fieldset class="event-types" aria-label="Event types">
        {groups.map(({ pattern, members }) => (
          <Group key={pattern} pattern={pattern} types={members} ticked={ticked} onTicked={onTicked} />
        ))}
        {!groups.length && <small>No such event type.</small>}
      </fieldset>
      {types.length > fewTypes && <small>Chosen: {ticked.join(", ") || "none"}</small>}
    </>
  );
}

function Group({ pattern, types, ticked, onTicked }: ChoiceProps & { pattern: string }) {
  const whole = ticked.includes(pattern);
  // The pattern replaces the group's single types, so that the group counts once towards the limit of a filter.
  const outside = ticked.filter((type) => groupOf(type) !== pattern);
  const choices = types.map(({ name, description, deprecated }) => (
    <CheckField
      key={name}
      label={name}
      hint={deprecated ? `Deprecated. ${description}` : description}
      value={ticked.includes(name)}
      onValue={(on) => onTicked(on ? [...ticked, name] : ticked.filter((type) => type !== name))}
    />
  ));
  if (!pattern) return <>{choices}</>;
  return (
    <>
      <CheckField
        label={`All of ${pattern}`}
        hint={whole ? "Including types that are added to the group later." : undefined}
        value={whole}
        onValue={(on) => onTicked(on ? [...outside, pattern] : outside)}
      />
      {!whole && <div class="members">{choices}</div>}
    </>
  );
}
