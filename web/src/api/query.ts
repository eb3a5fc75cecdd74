import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useParams } from "../lib/router";
import { Store } from "../lib/store";
import type { Params } from "../lib/url";
import { api, asError, get, hasStatus } from "./client";

const refreshMs = 3000;
export const pageSize = 50;

/** No field is set while loading. Both `data` and `error` are set when a refresh failed and the data is old. */
export type Query<T> = { data?: T; error?: Error; searched?: boolean };

const refreshes = new Store(0);
export const refreshAll = () => refreshes.set(refreshes.value + 1);
document.addEventListener("visibilitychange", () => document.hidden || refreshAll());

type Options<T> = {
  /** `last` is what the previous load of the same key returned. */
  load?: (key: string, last?: T) => Promise<T>;
  live?: boolean;
  /** Whether the load was a search through the history, which only an action of the user repeats. */
  searched?: (data?: T) => boolean;
  /** The longer it takes to load, the less often it is refreshed. */
  costly?: boolean;
  everyMs?: number;
};

/** A costly query rests this many times as long as it took. */
const restFactor = 30;

/** Loads a URL and, unless `live` is false, keeps it fresh while the tab is visible. An empty key loads nothing. */
export function useQuery<T>(key: string, options: Options<T> = {}): Query<T> {
  const { load = get, live = true, costly, searched, everyMs = refreshMs } = options;
  const [state, setState] = useState<Query<T> & { key?: string }>({});
  const loader = useRef({ load, searched });
  loader.current = { load, searched };

  useLayoutEffect(() => {
    if (!key) return;
    let newest = 0;
    let timer: number | undefined;
    let data: T | undefined;
    async function refresh() {
      clearTimeout(timer);
      const turn = ++newest;
      const began = performance.now();
      const result = await loader.current.load(key, data).then(
        (fresh) => ({ data: fresh }),
        (error) => ({ data, error: asError(error) }),
      );
      if (turn !== newest) return;
      data = result.data;
      const wasSearch = loader.current.searched?.(data);
      setState({ key, ...result, searched: wasSearch });
      const restMs = costly ? (performance.now() - began) * restFactor : 0;
      if (live && !wasSearch && !document.hidden) timer = setTimeout(refresh, Math.max(everyMs, restMs));
    }
    void refresh();
    const unsubscribe = refreshes.subscribe(() => (live || !data) && refresh());
    return () => {
      newest++;
      clearTimeout(timer);
      unsubscribe();
    };
  }, [key, live, costly, everyMs]);

  return state.key === key ? state : {};
}

/** The failed queries that the view has no other place for. */
export const partFailures = new Store<{ message: string }[]>([]);

/**
 * The data of a query that only adds to a view, such as a warning or an action. If it fails, the view says that a part
 * is missing, so that the gap does not read as "there is none". What the caller's role may not see is no failure.
 */
export function usePart<T>({ data, error }: Query<T>) {
  const message = data === undefined && !hasStatus(error, 403) ? error?.message : undefined;
  useLayoutEffect(() => {
    if (message === undefined) return;
    const failure = { message };
    partFailures.set([...partFailures.value, failure]);
    return () => partFailures.set(partFailures.value.filter((other) => other !== failure));
  }, [message]);
  return data;
}

/** `cut` says that the server ended a page for the work it took, before the page was full. */
export type Page<Row> = { rows: Row[]; next: string; cut: boolean };

/** `emptyPages` is the progress of a search that has found nothing yet. */
export type PageQuery<Row> = Query<Page<Row>> & { emptyPages: number };

/** The server bounds the work of a page, so a narrow filter can give empty pages before the first match. */
const maxEmptyPages = 20;

/** The filters that no index serves. */
const unindexed = ["event_type", "attribute", "error", "error_class", "attempted_after", "search"];

/** Loads the page of a listing that the location names. */
export function usePage<Response extends { next_page_token: string }, Row>(
  listing: string | string[],
  filters: Params,
  rowsOf: (response: Response) => Row[],
): PageQuery<Row> {
  const { page = "" } = useParams();
  const url = (token: string) => api([listing].flat(), { page_size: pageSize, ...filters, page_token: token });
  const key = url(page);
  const { progress, advance } = useProgress(key);
  async function load() {
    let next = page;
    for (let skipped = 0; ; skipped++) {
      const response = await get<Response>(url(next));
      const rows = rowsOf(response);
      next = response.next_page_token;
      const cut = skipped > 0 || (Boolean(next) && rows.length < Number(filters.page_size ?? pageSize));
      if (rows.length || !next || skipped === maxEmptyPages || !advance(skipped + 1)) return { rows, next, cut };
    }
  }
  const searched = (data?: Page<Row>) => Boolean(data?.cut) || unindexed.some((name) => filters[name]);
  const costly = Boolean(filters.pending || filters.state);
  return { ...useQuery(key, { load, searched, costly }), emptyPages: progress };
}

/** The progress of a load of many pages. `advance` returns false once the view has gone on to another key. */
export function useProgress(key: string) {
  const [progress, setProgress] = useState(0);
  const wanted = useRef(key);
  useLayoutEffect(() => {
    wanted.current = key;
    setProgress(0);
    return () => {
      wanted.current = "";
    };
  }, [key]);
  function advance(to: number) {
    if (wanted.current === key) setProgress(to);
    return wanted.current === key;
  }
  return { progress, advance };
}
