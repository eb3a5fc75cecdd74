import { useContext } from "preact/hooks";
import { RotateDialog, SecretDialog } from "../actions/Secret";
import { api, get, hasStatus, request } from "../api/client";
import { randomHex } from "../api/operations";
import { useQuery } from "../api/query";
import type { ApplyDestinationResponse, CatalogEventType, Destination, GetPortalResponse } from "../api/schema";
import { useSummary } from "../api/summaries";
import { addressOf } from "../api/targets";
import { chatName } from "../lib/chat";
import { changedPaths } from "../lib/draft";
import { sentence } from "../lib/format";
import { link, navigate } from "../lib/router";
import { binderOf, CheckField, SelectField, TextField } from "../ui/controls";
import { openDialog, openLastingDialog } from "../ui/Dialog";
import { Form } from "../ui/Form";
import { Card, PageHeader } from "../ui/layout";
import { Loaded, Notice, warningNotices } from "../ui/states";
import { AuthenticationFields, authenticationSettings, authenticationValues } from "./Authentication";
import { choicesOf, TypeChoice, VersionChoice } from "./Catalog";
import { ChatPreview, chats, isChat } from "./Chat";
import { toEndpoints } from "./Endpoint";
import { useEndpoints } from "./Endpoints";
import { reworded } from "./errors";
import { FilterFields, filterRows, filterSettings } from "./Filters";
import { HeaderFields, headerRows, headerSettings } from "./Headers";
import { QueueFields, queueSettings, queueValues } from "./Queue";
import { useForm } from "./renewal";
import { Link, reason, useCatalog, useOffer } from "./session";
import { byType, type Choice, choose, isDefault, linesOf, selects, withVersion } from "./versions";

/** The API's limit for one filter. */
const maxTypes = 64;

const exampleQueue = "https://sqs.eu-west-1.amazonaws.com/123456789012/events";

/** What an endpoint can send to. A webhook can become a chat and back, but neither can become a queue. */
function kindsOf(offers: string[], original?: Destination): Record<string, string> {
  if (original?.sqs) return {};
  const formats = Object.keys(chats).filter((format) => offers.includes(format) || format === original?.http?.format);
  return {
    http: "A URL of yours (webhook)",
    ...Object.fromEntries(formats.map((format) => [format, `A channel in ${chatName(format)}`])),
    ...(!original && offers.includes("sqs") && { sqs: "A queue in Amazon SQS" }),
  };
}

export const NewEndpointPage = () => <Editor />;

export function EditEndpointPage({ name }: { name: string }) {
  return (
    <Loaded query={useQuery<Destination>(api(["destinations", name]), { live: false })}>
      {(original) => <Editor original={original} />}
    </Loaded>
  );
}

async function explain(error: Error, original?: Destination) {
  if (!hasStatus(error, 412)) return error;
  if (!original)
    return new Error("This endpoint was added already. Open it from the list, and rotate its secret to get one.");
  const { version, created_at, ...current } = await get<Destination>(api(["destinations", original.name]));
  const changed = new Set(changedPaths(original, { ...original, ...current }).map((path) => reworded(path)));
  return new Error(
    `This endpoint has changed since you opened it${changed.size ? `: ${[...changed].join(", ")}` : ""}. ` +
      "Reload the page to edit the new settings.",
  );
}

const withScheme = (url: string) => (url.includes("://") ? url : `https://${url}`);
const canonical = (url: string) => (URL.canParse(url) ? new URL(url).href : url);
const sameUrl = (stored: string, typed: string) => canonical(stored) === canonical(withScheme(typed.trim()));

/** Splits at commas, except within a `stored` type. */
const listOf = (text: string, stored: string[] = []) =>
  text.split(/,?\s+/).flatMap((word) => (stored.includes(word) ? word : word.split(",").filter(Boolean)));

function initialValues(stream: string, catalog: string[], offersRole: boolean, original?: Destination) {
  const types = original?.subscribe?.event_types ?? [];
  return {
    name: original?.name ?? `ep-${randomHex()}`,
    version: original?.version ?? 0,
    // With it, a second try after a lost response gets the new endpoint's secret.
    requestId: randomHex(),
    kind: original?.sqs ? "sqs" : original?.http?.format || "http",
    url: addressOf(original) ?? "",
    description: original?.description ?? "",
    stream,
    all: !types.length,
    ticked: types.filter((type) => catalog.includes(type)),
    others: types.filter((type) => !catalog.includes(type)).join(", "),
    optIn: original?.subscribe?.opt_in ?? [],
    headers: headerRows(original?.http),
    authentication: authenticationValues(original?.http),
    queue: queueValues(original?.sqs, offersRole),
    filters: filterRows(original?.subscribe),
    paused: false,
  };
}

const sameItems = (a: string[], b: string[]) => a.length === b.length && a.every((item) => b.includes(item));

function Editor({ original }: { original?: Destination }) {
  const { streams, https_only, reveal_secrets, external_id, portal, opt_in: defaults } = useContext(Link);
  const kinds = kindsOf(portal?.offers ?? [], original);
  const offersFilters = useOffer("attribute_filters");
  const stored = original?.subscribe;
  const choicesIn = (catalog: CatalogEventType[], event_types: string[], opt_in: string[]) =>
    byType(catalog).map((versions) => choose(versions, { event_types, opt_in }, stored, defaults));
  const first = stored?.stream ?? streams[0]?.name ?? "";
  const firstCatalog = useCatalog(first);
  const [values, set] = useForm(() => {
    const { event_types = [], opt_in = [] } = stored ?? {};
    const lines = linesOf(choicesIn(firstCatalog, event_types, opt_in), event_types, stored);
    return initialValues(first, choicesOf(lines), Boolean(external_id), original);
  });
  const { name, version, url, description, stream, all, ticked, others, paused } = values;
  const { kind, headers, authentication, queue, filters, optIn } = values;
  const bind = binderOf(values, set);
  const isQueue = kind === "sqs";
  const chat = chats[kind];
  const catalog = useCatalog(stream);
  const twin = useEndpoints()?.find((other) => other.name !== name && sameUrl(addressOf(other) ?? "", url));
  const filtered = useSummary(original?.name)?.attribute_filter;
  const known = choicesOf(catalog);
  const typed = listOf(others, stored?.event_types);
  const event_types = all ? [] : [...new Set([...ticked.filter((type) => known.includes(type)), ...typed])];
  const choices = choicesIn(catalog, event_types, optIn);
  const offered = linesOf(choices, ticked, stored);
  const isSelected = ({ versions }: Choice) => all || selects(event_types, versions);
  const selected = choices.filter((choice) => choice.offered.length && isSelected(choice));

  function setVersion({ versions }: Choice, version: CatalogEventType) {
    set({ optIn: withVersion(optIn, versions, version.name) });
    // Of an event that was published as a pair, a filter that names only a newer version would not select this one.
    const selectsPair = all || selects(event_types, versions.slice(0, versions.indexOf(version) + 1));
    if (!selectsPair) set({ ticked: withVersion(ticked, versions, versions[0].name) });
  }

  function setUrl(url: string) {
    const service = Object.keys(kinds).find((one) => chats[one]?.urls.test(withScheme(url.trim())));
    set({ url, kind: service ?? kind });
  }

  async function save() {
    if (!all && !event_types.length) throw new Error("Choose at least one event type, or all events.");
    if (event_types.length > maxTypes)
      throw new Error(
        `Choose at most ${maxTypes} event types, or all events. ${event_types.length} are chosen. “All of” a group counts as one.`,
      );
    const address = withScheme(url.trim());
    const settings = isQueue
      ? queueSettings(address, queue)
      : {
          url: address,
          format: kind === "http" ? "" : kind,
          ...headerSettings(headers),
          ...authenticationSettings(authentication, original?.http),
        };
    // The provider may have changed its defaults since the form was drawn. An edit is guarded by its version instead.
    const now = stored ? undefined : await get<GetPortalResponse>(api(["portal"]));
    const overtaken = ({ version }: Choice) =>
      now && !sameItems(now.opt_in, defaults) && !isDefault(version, now.event_types, now.opt_in);
    const opt_in = selected
      .filter((choice) => choice.explicit || overtaken(choice))
      .reduce((names, { versions, version }) => withVersion(names, versions, version.name), optIn);
    // The stored list may have the provider's defaults. Sending it back would make them the customer's own choice.
    const untouched = stored && sameItems(opt_in, stored.opt_in) && sameItems(event_types, stored.event_types);
    const endpoint = {
      description,
      [isQueue ? "sqs" : "http"]: settings,
      subscribe: { stream, event_types, opt_in: untouched ? [] : opt_in, attributes: filterSettings(filters) },
    };
    const target = api(["destinations", name], { if_version: String(version), paused, request_id: values.requestId });
    const saved = await request<ApplyDestinationResponse>("PUT", target, endpoint).catch(async (error) => {
      throw await explain(error, original);
    });
    navigate(link(["endpoints", name]));
    if (isChat(original) && !chat) return openDialog(<FirstSecret name={name} revealable={reveal_secrets} />);
    const secret = chat ? "" : saved.generated_secret; // no chat service checks a signature
    if (!secret && !saved.warnings.length) return;
    openLastingDialog(
      <SecretDialog
        title={`The endpoint was ${original ? "saved" : "added"}`}
        destination={name}
        secret={secret}
        revealable={reveal_secrets}
      >
        {warningNotices(saved.warnings, (warning) => sentence(reworded(warning)))}
      </SecretDialog>,
    );
  }

  const parent = original ? { href: link(["endpoints", name]), text: "Endpoint" } : toEndpoints;
  return (
    <div class="stack narrow">
      <PageHeader
        title={original ? "Edit endpoint" : "Add endpoint"}
        parent={parent}
        about={!original && "It receives the events from now on. You can send it earlier ones afterwards."}
      />
      <Form label={original ? "Save" : "Add"} submit={save} cancel={() => navigate(parent.href)}>
        <Card padded>
          {Object.keys(kinds).length > 1 && <SelectField label="Send to" options={kinds} {...bind("kind")} />}
          <TextField
            label={isQueue ? "Queue URL" : "URL"}
            placeholder={isQueue ? exampleQueue : (chat?.example ?? "https://example.com/webhooks")}
            hint={chat?.help ?? (https_only ? "It must begin with https://." : undefined)}
            required
            value={url}
            onValue={setUrl}
          />
          {twin && (
            <Notice tone="warn">
              <a href={link(["endpoints", twin.name])}>Another endpoint</a> has this URL. An event that both receive
              arrives twice{!chat && ", signed with different secrets"}.
            </Notice>
          )}
          <TextField label="Description" placeholder="Optional" {...bind("description")} />
          {!original && <CheckField label="Start paused" hint="Events wait until you resume it." {...bind("paused")} />}
        </Card>
        {isQueue && (
          <QueueFields url={url} values={queue} onValues={(queue) => set({ queue })} stored={original?.sqs} />
        )}
        <Card title="Events" padded>
          {!original && streams.length > 1 && (
            <SelectField
              label="Source"
              options={Object.fromEntries(streams.map((one) => [one.name, one.name]))}
              {...bind("stream")}
            />
          )}
          {filtered && (
            <Notice tone="info">
              The provider has also set a filter on attributes. Only events that pass it are sent, whatever you choose
              here.
            </Notice>
          )}
          <CheckField label="All events" hint="Including types that are added later." {...bind("all")} />
          {!all && <TypeChoice types={offered} ticked={ticked} onTicked={(ticked) => set({ ticked })} />}
          {!all && (
            <TextField
              label={offered.length ? "Other event types" : "Event types"}
              hint="Separate them with commas. invoice.* matches every type that begins with “invoice.”."
              {...bind("others")}
            />
          )}
          {selected
            .filter(({ offered, version }) => offered.length > 1 || version.replaces)
            .map((choice) => (
              <VersionChoice
                key={choice.versions[0].name}
                label={`Version of ${choice.versions[0].name}`}
                {...choice}
                onVersion={(version) => setVersion(choice, version)}
              />
            ))}
        </Card>
        {chat && <ChatPreview types={selected.map(({ version }) => version.name)} />}
        {(offersFilters || filters.length > 0) && (
          <FilterFields rows={filters} onRows={(filters) => set({ filters })} />
        )}
        {!isQueue && (!chat || headers.length > 0) && (
          <HeaderFields rows={headers} onRows={(headers) => set({ headers })} />
        )}
        {!isQueue && (!chat || authentication.oauth2 || authentication.certificate) && (
          <AuthenticationFields
            values={authentication}
            onValues={(authentication) => set({ authentication })}
            stored={original?.http}
          />
        )}
      </Form>
    </div>
  );
}

/** The secret of a chat was never shown, because no chat service checks a signature. */
function FirstSecret({ name, revealable }: { name: string; revealable: boolean }) {
  return (
    <RotateDialog destination={name} reason={reason} revealable={revealable}>
      <Notice tone="info">The endpoint was saved. Its requests are now signed, so rotate to get the secret.</Notice>
    </RotateDialog>
  );
}
