import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { CatalogEventType, GetPortalResponse } from "../api/schema";

export const Link = createContext<GetPortalResponse>({
  namespace: "",
  streams: [],
  max_endpoints: 0,
  rights: [],
  event_types: [],
  https_only: false,
  theme: "",
  return_url: "",
  reveal_secrets: false,
  renews: false,
  external_id: "",
  attributes: [],
  previews: {},
  opt_in: [],
});

/** Tells whether the provider lets its customers set something up. */
export const useOffer = (offer: "oauth2" | "client_certificate" | "attribute_filters") =>
  useContext(Link).portal?.offers.includes(offer) ?? false;

/** Tells which controls to offer. The server decides what is allowed. */
export const useMay = (right: "edit" | "operate" | "test") => useContext(Link).rights.includes(right);

/** The event types of one of the link's streams, or of all: the platform's, and then the streams' own. */
export function useCatalog(stream?: string): CatalogEventType[] {
  const link = useContext(Link);
  const streams = link.streams.filter(({ name }) => stream === undefined || name === stream);
  const shared = streams.some(({ notifications }) => notifications.endsWith("UNSPECIFIED")) ? link.event_types : [];
  const types = new Map(shared.map((type) => [type.name, type]));
  for (const type of streams.flatMap(({ event_types }) => event_types))
    if (!types.has(type.name))
      types.set(type.name, {
        ...type,
        example: "",
        schema: "",
        deprecated: false,
        retired: false,
        text: "",
        replaces: "",
      });
  return [...types.values()];
}

/** What the audit records for everything that a customer does here. */
export const reason = "Requested in the portal";
