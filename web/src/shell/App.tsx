import { api, apiKey, get, hasStatus } from "../api/client";
import { useQuery } from "../api/query";
import type { GetCallerResponse, GetOverviewResponse } from "../api/schema";
import { link, navigate, route } from "../lib/router";
import { useStore } from "../lib/store";
import { Button } from "../ui/controls";
import { DialogHost } from "../ui/Dialog";
import { Empty, Loaded } from "../ui/states";
import { View } from "../ui/View";
import { prose } from "../ui/values";
import { useShortcuts } from "./keyboard";
import { chosenNamespace } from "./namespace";
import { pageFor } from "./routes";
import { Brand, Sidebar } from "./Sidebar";
import { SignIn, SignInAgain, Stranded } from "./SignIn";
import { usePages } from "./sections";
import { Caller, NamespaceOverview } from "./session";
import { signOut } from "./sso";
import { TopBar } from "./TopBar";

export function App() {
  // Nothing that was loaded with one key outlives it.
  return <Session key={useStore(apiKey)} />;
}

/** A platform has little in its own namespace, so its console opens on all of them. */
async function open(url: string, last?: GetCallerResponse) {
  const caller = await get<GetCallerResponse>(url);
  if (!last && caller.runs_platform && !chosenNamespace && !location.hash)
    navigate(link(["namespaces"]), { replace: true });
  return caller;
}

function Session() {
  // The caller is kept fresh, because its roles can change, and its namespace can be deleted.
  const { data, error } = useQuery(api(["caller"]), { load: open });
  if (!data && hasStatus(error, 401)) return <SignIn />;
  if (error && chosenNamespace && hasStatus(error, 400, 403, 404)) return <Refused error={error} />;
  if (error && !data) return <Stranded error={error} />;
  return (
    <Loaded query={{ data }}>
      {(caller) => (
        <Caller.Provider value={caller}>
          <Layout />
        </Caller.Provider>
      )}
    </Loaded>
  );
}

function Refused({ error }: { error: Error }) {
  return (
    <main class="sign-in">
      <Brand />
      <div class="card padded">
        <h1>This namespace cannot be opened</h1>
        <p>{prose(error.message)}</p>
        <a href="./">Go to your own namespace</a>
        {apiKey.value && <Button onClick={signOut}>Sign out</Button>}
      </div>
    </main>
  );
}

const notAllowed = (
  <Empty icon="warning" title="You cannot see this">
    Your roles do not allow this page, or the namespace is deleted.
  </Empty>
);

function Layout() {
  const { path } = useStore(route);
  const { mayOpen, sections } = usePages();
  const reads = mayOpen([]);
  const overview = useQuery<GetOverviewResponse>(reads ? api(["overview"], { max_troubled_lanes: 5 }) : "");
  useShortcuts(sections);
  const firstPage = sections[0]?.path === "customer" ? "customer" : "cluster";
  const shown = path.length || reads ? path : [firstPage];
  const page = () => (mayOpen(shown) ? pageFor(shown) : notAllowed);
  return (
    <NamespaceOverview.Provider value={overview}>
      <div class="layout">
        <Sidebar />
        <TopBar />
        <View key={path.join("/")} title="Sealane" page={page} />
      </div>
      <SignInAgain />
      <DialogHost />
    </NamespaceOverview.Provider>
  );
}
