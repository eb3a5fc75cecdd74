import { useContext, useState } from "preact/hooks";
import { SecretDialog } from "../actions/Secret";
import { api, hasStatus, request } from "../api/client";
import { randomHex } from "../api/operations";
import { useQuery } from "../api/query";
import type { ApplyDestinationResponse, Destination, EventType } from "../api/schema";
import { sentence } from "../lib/format";
import { link, navigate } from "../lib/router";
import { CheckField, SelectField, TextField } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { Form } from "../ui/Form";
import { Card, PageHeader } from "../ui/layout";
import { Loaded, Notice } from "../ui/states";
import { toEndpoints } from "./Endpoint";
import { HeaderFields, headerRows, headerSettings } from "./Headers";
import { Link } from "./session";

export const NewEndpointPage = () => <Editor />;

export function EditEndpointPage({ name }: { name: string }) {
  return (
    <Loaded query={useQuery<Destination>(api(["destinations", name]), { live: false })}>
      {(original) => <Editor original={original} />}
    </Loaded>
  );
}

const fieldNames: [RegExp, string][] = [
  [/\bhttp\.url\b/g, "the URL"],
  [/\bhttp\.(secret_)?headers\W?/g, "header "],
  [/\bsubscribe\.event_types(\[\d+\])?/g, "an event type"],
];

/** Rewords a refusal or a warning for someone who sees the form and not the API. */
const reworded = (message: string) => sentence(fieldNames.reduce((text, name) => text.replace(...name), message));

function explain(error: Error, editing: boolean) {
  if (!hasStatus(error, 412)) return new Error(reworded(error.message));
  return new Error(
    editing
      ? "Someone else has changed this endpoint since you opened it. Reload the page to edit the new settings."
      : "This endpoint was added already. Open it from the list, and rotate its secret to get one.",
  );
}

const withScheme = (url: string) => (url.includes("://") ? url : `https://${url}`);
const listOf = (text: string) => text.split(/[\s,]+/).filter(Boolean);

function Editor({ original }: { original?: Destination }) {
  const { streams } = useContext(Link);
  const [name] = useState(original?.name ?? `ep-${randomHex()}`);
  const [url, setUrl] = useState(original?.http?.url ?? "");
  const [description, setDescription] = useState(original?.description ?? "");
  const [stream, setStream] = useState(original?.subscribe?.stream ?? streams[0]?.name ?? "");
  const declared = streams.find((one) => one.name === stream)?.event_types ?? [];
  const isDeclared = (type: string) => declared.some((one) => one.name === type);
  const before = original?.subscribe?.event_types ?? [];
  const [all, setAll] = useState(!before.length);
  const [ticked, setTicked] = useState(before.filter(isDeclared));
  const [others, setOthers] = useState(before.filter((type) => !isDeclared(type)).join(", "));
  const [headers, setHeaders] = useState(headerRows(original?.http));

  async function save() {
    const event_types = all ? [] : [...new Set([...ticked.filter(isDeclared), ...listOf(others)])];
    if (!all && !event_types.length) throw new Error("Choose at least one event type, or all events.");
    const endpoint = {
      description,
      http: { url: withScheme(url.trim()), ...headerSettings(headers) },
      subscribe: { stream, event_types },
    };
    const target = api(["destinations", name], { if_version: String(original?.version ?? 0) });
    const saved = await request<ApplyDestinationResponse>("PUT", target, endpoint).catch((error) =>
      Promise.reject(explain(error, Boolean(original))),
    );
    navigate(link(["endpoints", name]));
    if (!saved.generated_secret && !saved.warnings.length) return;
    openDialog(
      <SecretDialog title={`The endpoint was ${original ? "saved" : "added"}`} secret={saved.generated_secret}>
        {saved.warnings.map((warning) => (
          <Notice key={warning} tone="warn">
            {reworded(warning)}
          </Notice>
        ))}
      </SecretDialog>,
    );
  }

  const parent = original ? { href: link(["endpoints", name]), text: "Endpoint" } : toEndpoints;
  return (
    <div class="stack narrow">
      <PageHeader
        title={original ? "Edit endpoint" : "Add endpoint"}
        parent={parent}
        about={!original && "It receives the events from now on."}
      />
      <Form label={original ? "Save" : "Add"} submit={save} cancel={() => navigate(parent.href)}>
        <Card padded>
          <TextField label="URL" placeholder="https://example.com/webhooks" required value={url} onValue={setUrl} />
          <TextField label="Description" placeholder="Optional" value={description} onValue={setDescription} />
        </Card>
        <Card title="Events" padded>
          {!original && streams.length > 1 && (
            <SelectField
              label="Source"
              options={Object.fromEntries(streams.map((one) => [one.name, one.name]))}
              value={stream}
              onValue={setStream}
            />
          )}
          <CheckField label="All events" hint="Including types that are added later." value={all} onValue={setAll} />
          {!all && <EventTypes declared={declared} ticked={ticked} onTicked={setTicked} />}
          {!all && (
            <TextField
              label={declared.length ? "Other event types" : "Event types"}
              hint="Separate them with commas. invoice.* matches every type that begins with “invoice.”."
              value={others}
              onValue={setOthers}
            />
          )}
        </Card>
        <HeaderFields rows={headers} onRows={setHeaders} />
      </Form>
    </div>
  );
}

type TypesProps = { declared: EventType[]; ticked: string[]; onTicked: (types: string[]) => void };

function EventTypes({ declared, ticked, onTicked }: TypesProps) {
  if (!declared.length) return null;
  return (
    <fieldset class="event-types" aria-label="Event types">
      {declared.map(({ name, description }) => (
        <CheckField
          key={name}
          label={name}
          hint={description}
          value={ticked.includes(name)}
          onValue={(on) => onTicked(on ? [...ticked, name] : ticked.filter((type) => type !== name))}
        />
      ))}
    </fieldset>
  );
}
