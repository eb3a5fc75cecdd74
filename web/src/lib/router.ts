import { Store, useStore } from "./store";
import { buildUrl, type Params } from "./url";

function decode(segment: string) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function currentRoute() {
  const [path = "", ...query] = location.hash.slice(1).split("?");
  return {
    path: path.split("/").filter(Boolean).map(decode),
    params: Object.fromEntries(new URLSearchParams(query.join("?"))),
  };
}

export const route = new Store(currentRoute());
addEventListener("hashchange", () => route.set(currentRoute()));

export const useParams = () => useStore(route).params;
export const link = (path: string[], params?: Params) => `#/${buildUrl(path, params)}`;

export function navigate(to: string, { replace = false } = {}) {
  history[replace ? "replaceState" : "pushState"](null, "", to);
  route.set(currentRoute());
}

/**
 * Links to this view with other parameters. A page token fits only the filters that it came from, so it is dropped.
 * A cause's selector includes a state, so it is dropped with that.
 */
export function withParams(params: Params) {
  const dropped = { page: undefined, ...("state" in params && { selector: undefined }) };
  return link(route.value.path, { ...route.value.params, ...dropped, ...params });
}

/** The stream of a delayed publish, whose lane is named `stream:`, with `@n` if the name was reused. */
export const delayedTo = (lane: string) => /^([^:@]+)(@\d+)?:$/.exec(lane)?.[1];

/** Links to the owner of a lane. A consumer group's lane is named `stream:group`, with `@n` if a name was reused. */
export function laneLink(name: string) {
  const stream = delayedTo(name);
  if (stream) return link(["streams", stream]);
  const group = /:([^@]+)/.exec(name)?.[1];
  return link(group ? ["subscriptions", group] : ["destinations", name]);
}

export const laneName = (name: string) => (delayedTo(name) ? `Delayed publish to ${delayedTo(name)}` : name);

/** Tells a destination's lane from that of a consumer group or of delayed publishes. */
export const isDestination = (lane: string) => !delayedTo(lane) && !lane.includes(":");
