// The links to views that other pages lead to.
import { link } from "../lib/router";
import type { Params } from "../lib/url";

export const traceLink = (idOrKey: string) => link(["trace"], { event: idOrKey });

export const pendingLink = (destination?: string) => link(["messages"], { destination, state: "PENDING" });

/** The list behind a count of dead letters, which leaves out the replayed ones. */
export const unreplayedLink = (params?: Params) => link(["dead-letters"], { ...params, hide_replayed: true });
