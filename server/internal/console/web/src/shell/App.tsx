import { useErrorBoundary, useLayoutEffect } from "preact/hooks";
import { api, apiKey, asError, hasStatus } from "../api/client";
import { useQuery } from "../api/query";
import type { GetCallerResponse, GetOverviewResponse } from "../api/schema";
import { route } from "../lib/router";
import { useStore } from "../lib/store";
import { DialogHost } from "../ui/Dialog";
import { Failure, Loaded } from "../ui/states";
import { useShortcuts } from "./keyboard";
import { pageFor } from "./routes";
import { Sidebar } from "./Sidebar";
import { SignIn } from "./SignIn";
import { Caller, NamespaceOverview, readers, useRights } from "./session";
import { TopBar } from "./TopBar";

export function App() {
  // Nothing that was loaded with one key outlives it.
  return <Session key={useStore(apiKey)} />;
}

function Session() {
  const query = useQuery<GetCallerResponse>(api(["caller"]), { live: false });
  if (hasStatus(query.error, 401)) return <SignIn />;
  return (
    <Loaded query={query}>
      {(caller) => (
        <Caller.Provider value={caller}>
          <Layout />
        </Caller.Provider>
      )}
    </Loaded>
  );
}

function Layout() {
  const { path } = useStore(route);
  const reads = useRights().hasRole(...readers);
  const overview = useQuery<GetOverviewResponse>(reads ? api(["overview"], { max_troubled_lanes: 5 }) : "");
  useShortcuts();
  return (
    <NamespaceOverview.Provider value={overview}>
      <div class="layout">
        <Sidebar />
        <TopBar />
        <View key={path.join("/")} path={path.length || reads ? path : ["cluster"]} />
      </div>
      <DialogHost />
    </NamespaceOverview.Provider>
  );
}

function View({ path }: { path: string[] }) {
  const [error, retry] = useErrorBoundary(reportError);
  useLayoutEffect(() => {
    scrollTo(0, 0);
    if (document.activeElement?.id !== "search") document.querySelector("main")?.focus({ preventScroll: true });
  }, []);
  return <main tabIndex={-1}>{error ? <Failure error={asError(error)} retry={retry} /> : pageFor(path)}</main>;
}
