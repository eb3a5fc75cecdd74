import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useParams } from "../lib/router";
import { Store } from "../lib/store";
import type { Params } from "../lib/url";
import { api, asError, get } from "./client";

const refreshMs = 3000;
export const pageSize = 50;

/** Neither field is set while loading. Both are set when a refresh failed and the data is old. */
export type Query<T> = { data?: T; error?: Error };

const refreshes = new Store(0);
export const refreshAll = () => refreshes.set(refreshes.value + 1);
document.addEventListener("visibilitychange", () => document.hidden || refreshAll());

type Options<T> = {
  load?: (key: string) => Promise<T>;
  live?: boolean;
  /** The longer it takes to load, the less often it is refreshed. */
  costly?: boolean;
};

/** A costly query rests this many times as long as it took. */
const restFactor = 30;

/** Loads a URL and, unless `live` is false, keeps it fresh while the tab is visible. An empty key loads nothing. */
export function useQuery<T>(key: string, { load = get, live = true, costly }: Options<T> = {}): Query<T> {
  const [state, setState] = useState<Query<T> & { key?: string }>({});
  const loader = useRef(load);
  loader.current = load;

  useLayoutEffect(() => {
    if (!key) return;
    let newest = 0;
    let timer: number | undefined;
    let data: T | undefined;
    async function refresh() {
      clearTimeout(timer);
      const turn = ++newest;
      const began = performance.now();
      const result = await loader.current(key).then(
        (fresh) => ({ data: fresh }),
        (error) => ({ data, error: asError(error) }),
      );
      if (turn !== newest) return;
      data = result.data;
      setState({ key, ...result });
      const restMs = costly ? (performance.now() - began) * restFactor : 0;
      if (live && !document.hidden) timer = setTimeout(refresh, Math.max(refreshMs, restMs));
    }
    void refresh();
    const unsubscribe = refreshes.subscribe(() => (live || !data) && refresh());
    return () => {
      newest++;
      clearTimeout(timer);
      unsubscribe();
    };
  }, [key, live, costly]);

  return state.key === key ? state : {};
}

export type Page<Row> = { rows: Row[]; next: string };

/** The server bounds the work of a page, so a narrow filter can give empty pages before the first match. */
const maxEmptyPages = 20;

/** Loads the page of a listing that the location names. */
export function usePage<Response extends { next_page_token: string }, Row>(
  listing: string,
  filters: Params,
  rowsOf: (response: Response) => Row[],
): Query<Page<Row>> {
  const { page = "" } = useParams();
  const url = (token: string) => api([listing], { page_size: pageSize, ...filters, page_token: token });
  async function load() {
    let next = page;
    for (let skipped = 0; ; skipped++) {
      const response = await get<Response>(url(next));
      const rows = rowsOf(response);
      next = response.next_page_token;
      if (rows.length || !next || skipped === maxEmptyPages) return { rows, next };
    }
  }
  return useQuery(url(page), { load });
}
