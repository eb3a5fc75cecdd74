import { useContext } from "preact/hooks";
import { api, find } from "../api/client";
import { usePart, useQuery } from "../api/query";
import type {
  EventTrace,
  FindEventResponse,
  GetMessageResponse,
  ListMessagesResponse,
  ListNamespacesResponse,
  MessageSummary,
  Operation,
  SearchNamesResponse,
} from "../api/schema";
import { loadTraces } from "../api/traces";
import { shortId, words } from "../lib/format";
import { delayedTo, link, useParams } from "../lib/router";
import { namespaceLink } from "../shell/namespace";
import { Caller, useRights } from "../shell/session";
import { Badge } from "../ui/Badge";
import { Card, PageHeader } from "../ui/layout";
import { Empty, Loaded } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { traceLink } from "./links";
import { namespaceFilter, SearchedNamespace } from "./Namespaces";

/** What shortId shows, or only its end. */
const shortenedId = /^(msg_)?(…|\.{3})|^(msg_)?(?=.*\d)[a-z\d]{12}$/i;

type Result = { kind: string; title: string; note?: string; href: string };

function messageResult({ id, state, destination }: Pick<MessageSummary, "id" | "state" | "destination">): Result {
  const stream = delayedTo(destination);
  return {
    kind: "message",
    title: shortId(id),
    note: `${words(state)}, to ${stream ? `the stream ${stream}` : destination}`,
    href: link(["messages", id]),
  };
}

/** A sender's key can look like anything. This lookup visits every lane, so the other results do not wait for it. */
async function searchKeys(key: string) {
  const isEvent = /^evt_\w{40}$/.test(key);
  const filter = isEvent ? { event_id: key } : { idempotency_key: key };
  const page = await find<ListMessagesResponse>(api(["messages"], { ...filter, page_size: 20 }));
  const href = link(["messages"], isEvent ? { event: key } : { key });
  const more = { kind: "message", title: "Look for more messages with this key", href };
  return [...(page?.messages.map(messageResult) ?? []), ...(page?.next_page_token ? [more] : [])];
}

function eventResult({ event_id, event_type, fates }: EventTrace): Result {
  const byFate = Map.groupBy(fates, ({ fate }) => words(fate).toLowerCase());
  const summary = [...byFate].map(([fate, rows]) => `${rows.length} ${fate}`).join(", ");
  return {
    kind: "event",
    title: `What became of ${event_type || shortId(event_id)}`,
    note: summary || "Nothing reads its stream",
    href: traceLink(event_id),
  };
}

/** A submitted message is its own event, and is listed as a message. */
const searchEvents = async (text: string) => (await loadTraces(text)).filter(({ stream }) => stream).map(eventResult);

/** For a platform. Names that begin with the text come first, or many other matches could displace them. */
async function searchCustomers(text: string): Promise<Result[]> {
  const list = (filter: object) => find<ListNamespacesResponse>(api(["namespaces"], { ...filter, page_size: 10 }));
  const pages = await Promise.all([{ name_prefix: text }, namespaceFilter(text)].map(list));
  const byName = new Map(pages.flatMap((page) => page?.namespaces ?? []).map((one) => [one.name, one]));
  return [...byName.values()]
    .filter(({ name }) => name !== "default")
    .map(({ name, description }) => ({
      kind: "customer",
      title: name,
      note: description,
      href: namespaceLink(name, link(["customer"])),
    }));
}

/** For a platform: the namespace that has an event or a message, unless it is the one that is open. */
async function searchElsewhere(id: string, here: string): Promise<Result[]> {
  const found = await find<FindEventResponse>(api(["events", id]));
  if (!found || found.namespace === here) return [];
  const { namespace, stream } = found;
  const result = (kind: string, note: string, view: string) => ({
    kind,
    title: shortId(id),
    note,
    href: namespaceLink(namespace, view),
  });
  if (!stream) return [result("message", `In namespace ${namespace}`, link(["messages", id]))];
  return [
    result("event", `What became of it in namespace ${namespace}`, traceLink(id)),
    result("message", `Its deliveries in namespace ${namespace}`, link(["messages"], { event: id })),
    result("entry", `In stream ${stream} of namespace ${namespace}`, link(["streams", stream, id])),
  ];
}

async function search(text: string) {
  const [names, byId, operation] = await Promise.all([
    find<SearchNamesResponse>(api(["names"], { prefix: text.toLowerCase() })),
    /^msg_[\w-]+$/i.test(text) ? find<GetMessageResponse>(api(["messages", text])) : undefined,
    /^\w[\w.:-]*$/.test(text) ? find<Operation>(api(["operations", text])) : undefined,
  ]);
  const named = (kind: string, list: string[] = []) =>
    list.map((title) => ({ kind, title, href: link([`${kind}s`, title]) }));
  return [
    ...(byId?.message ? [messageResult(byId.message)] : []),
    ...named("destination", names?.destinations),
    ...named("stream", names?.streams),
    ...named("subscription", names?.subscriptions),
    ...named("operation", operation && [operation.operation_id]),
  ];
}

const columns: Column<Result>[] = [
  {
    title: "Result",
    cell: ({ href, title, note }) => (
      <>
        <a href={href}>{title}</a>
        <small>{note}</small>
      </>
    ),
  },
  { title: "Kind", numeric: true, cell: ({ kind }) => <Badge tone="plain">{words(kind)}</Badge> },
];

export function SearchPage() {
  const text = useParams().q?.trim() ?? "";
  const { namespace } = useContext(Caller);
  const { entersNamespaces, mayCall } = useRights();
  const reads = mayCall("SearchNames");
  const only = (allowed: boolean, load: (text: string) => Promise<Result[]>) => ({
    load: allowed ? load : async () => [],
    live: false,
  });
  const searchAll = (text: string) =>
    reads && /^(evt|msg)_[\w-]+$/.test(text) ? searchElsewhere(text, namespace) : searchCustomers(text);
  const direct = useQuery(text, only(reads, search));
  const byKey = useQuery(text, only(reads, searchKeys));
  const elsewhere = useQuery(text, only(entersNamespaces, searchAll));
  const events = useQuery(text, only(reads, searchEvents));
  const parts = [events, direct, byKey, elsewhere];
  const found = parts.flatMap(({ data = [] }) => data);
  const error = parts.find(({ error }) => error)?.error;
  usePart({ error: found.length ? error : undefined });
  const query = found.length || parts.every(({ data }) => data) ? { data: found } : { error };
  const empty = (
    <Empty icon="search" title={text ? "Nothing found" : "Type to search"}>
      {shortenedId.test(text)
        ? "This looks like a shortened message ID. The whole ID is needed: open the message from its list and copy the ID there."
        : "Names match by their beginning. IDs and idempotency keys must be complete."}
    </Empty>
  );
  return (
    <>
      <PageHeader title="Search" about={text && `Results for “${text}”, with up to ten names of each kind.`} />
      {text && <SearchedNamespace />}
      <Card>
        {text ? (
          <Loaded query={query}>
            {(rows) => <Table rows={rows} id={(row) => row.href} columns={columns} empty={empty} />}
          </Loaded>
        ) : (
          empty
        )}
      </Card>
    </>
  );
}
