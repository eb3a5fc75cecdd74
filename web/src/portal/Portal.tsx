import { useContext } from "preact/hooks";
import { api, apiKey, get, keyRefused } from "../api/client";
import { useQuery } from "../api/query";
import type { GetPortalResponse } from "../api/schema";
import { link, route } from "../lib/router";
import { useStore } from "../lib/store";
import { Badge } from "../ui/Badge";
import { DialogHost } from "../ui/Dialog";
import { Icon } from "../ui/Icon";
import { Card } from "../ui/layout";
import { Empty, Loaded } from "../ui/states";
import { View } from "../ui/View";
import { Time } from "../ui/values";
import { CatalogPage } from "./Catalog";
import { EndpointPage } from "./Endpoint";
import { EditEndpointPage, NewEndpointPage } from "./EndpointForm";
import { EndpointsPage } from "./Endpoints";
import { EventPage } from "./Event";
import { EventsPage } from "./Events";
import { applyLook, logoUrl } from "./look";
import { resume } from "./renewal";
import { Link, useCatalog } from "./session";

export function Portal() {
  // Nothing that was loaded with one link outlives it.
  const token = useStore(apiKey);
  return <Session key={token} token={token} />;
}

/** The look and the place are set before the first page is drawn. */
async function open(url: string) {
  const portal = await get<GetPortalResponse>(url);
  applyLook(portal);
  resume(portal.namespace);
  return portal;
}

function Session({ token }: { token: string }) {
  const { path } = useStore(route);
  // The catalog and the logo may be large, so they are loaded once.
  const query = useQuery(token && api(["portal"]), { load: open, live: false });
  const page = () =>
    token ? <Loaded query={query}>{({ rights }) => pageFor(path, rights.includes("edit"))}</Loaded> : <NoLink />;
  const content = (
    <div class="portal">
      <header>{query.data ? <Heading section={path[0]} /> : <div class="spread">{!token && <Brand />}</div>}</header>
      <View key={path.join("/")} title="Webhooks" page={page} />
      <DialogHost />
    </div>
  );
  return query.data ? <Link.Provider value={query.data}>{content}</Link.Provider> : content;
}

function Brand() {
  const { name = keyRefused.value?.metadata.provider, logo } = useContext(Link).portal ?? {};
  return (
    <a class="brand" href="#/">
      {logo ? <img src={logoUrl(logo)} alt="" /> : <Icon name="send" />}
      {name ? `${name} webhooks` : "Webhooks"}
    </a>
  );
}

function Heading({ section = "" }: { section?: string }) {
  const { portal, return_url, expires_at, renews, rights } = useContext(Link);
  const sections = { "": "Endpoints", events: "Events", ...(useCatalog().length > 0 && { types: "Event types" }) };
  const current = section in sections ? section : "";
  return (
    <>
      <div class="spread">
        <Brand />
        <div class="inline">
          {!rights.length && <Badge tone="plain">This link is read-only</Badge>}
          {!renews && (
            <small>
              This link expires <Time at={expires_at} exact />
            </small>
          )}
          {portal?.docs_url && (
            <a href={portal.docs_url} target="_blank" rel="noreferrer">
              Documentation
            </a>
          )}
          {return_url && (
            <a href={return_url} target="_top" rel="noreferrer">
              Back{portal?.name && ` to ${portal.name}`}
            </a>
          )}
        </div>
      </div>
      <nav aria-label="Sections">
        {Object.entries(sections).map(([path, title]) => (
          <a key={path} href={link([path])} aria-current={path === current && "page"}>
            {title}
          </a>
        ))}
      </nav>
    </>
  );
}

function NoLink() {
  const refusal = useStore(keyRefused);
  const { renew_url: renewal, return_url, provider } = refusal?.metadata ?? {};
  const invalid = refusal?.reason === "LINK_EXPIRED" ? "This link has expired" : "This link is not valid";
  return (
    <Card>
      <Empty icon="clock" title={refusal ? invalid : "This page needs a link"}>
        {!renewal && <p>Go back to where you opened it to get a new one.</p>}
        {renewal && (
          <a class="button primary" href={renewal} rel="noreferrer">
            Get a new link
          </a>
        )}{" "}
        {return_url && (
          <a class="button" href={return_url} target="_top" rel="noreferrer">
            Back{provider && ` to ${provider}`}
          </a>
        )}
      </Empty>
    </Card>
  );
}

function pageFor([section = "", name, detail]: string[], edits: boolean) {
  if (section === "new" && edits) return <NewEndpointPage />;
  if (section === "types") return <CatalogPage />;
  if (section === "events") return name ? <EventPage id={name} /> : <EventsPage />;
  if (section === "endpoints" && name)
    return detail === "edit" && edits ? <EditEndpointPage name={name} /> : <EndpointPage name={name} />;
  return <EndpointsPage />;
}
