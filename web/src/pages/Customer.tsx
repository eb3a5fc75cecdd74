import { useContext, useState } from "preact/hooks";
import { DeleteNamespaceDialog } from "../actions/DeleteNamespace";
import { PortalLinkDialog } from "../actions/PortalLink";
import { pauseAction } from "../actions/pauses";
import { api, asError, request } from "../api/client";
import { useQuery } from "../api/query";
import type { CreatePortalLinkResponse, Namespace, Quota } from "../api/schema";
import { openPortal } from "../api/signOut";
import { bytes, count } from "../lib/format";
import { link } from "../lib/router";
import { Caller, NamespaceOverview, useRights } from "../shell/session";
import { ActionButton } from "../ui/Actions";
import { Badge } from "../ui/Badge";
import { Button } from "../ui/controls";
import { openDialog } from "../ui/Dialog";
import { Card, Facts, PageHeader } from "../ui/layout";
import { Loaded, Notice } from "../ui/states";
import { type Column, Table } from "../ui/Table";
import { prose, Time } from "../ui/values";
import { AllDestinations } from "./Destinations";
import { labelsText, NamespaceState } from "./Namespaces";
import { Stops } from "./Stops";
import { Usage } from "./Usage";

export function CustomerPage() {
  const query = useQuery<Namespace>(api(["namespaces", useContext(Caller).namespace]));
  const [error, setError] = useState<Error>();
  const totals = useContext(NamespaceOverview).data?.totals;
  const { may, mayCall } = useRights();
  const visitPortal = () =>
    request<CreatePortalLinkResponse>("POST", api(["portalLinks"]), { return_url: location.href }).then(
      ({ token }) => openPortal(token),
      (failure) => setError(asError(failure)),
    );
  return (
    <Loaded query={query}>
      {(customer) => (
        <>
          <PageHeader
            title={customer.name}
            parent={{ href: `./${link(["namespaces"])}`, text: "All namespaces" }}
            badge={<NamespaceState namespace={customer} />}
            about={customer.description}
          >
            {may("pause_namespace") && !customer.paused && !customer.suspended && (
              <ActionButton action={pauseAction(customer.name, { pause_namespace: { namespace: customer.name } })} />
            )}
            {may("delete_namespace") && customer.deletable && (
              <Button onClick={() => openDialog(<DeleteNamespaceDialog customer={customer} />)}>Delete</Button>
            )}
            {customer.active && mayCall("CreatePortalLink") && (
              <>
                <Button onClick={() => openDialog(<PortalLinkDialog />)}>Create a portal link</Button>
                <Button look="primary" onClick={visitPortal}>
                  Open its portal
                </Button>
              </>
            )}
          </PageHeader>
          {error && <Notice tone="bad">{prose(error.message)}</Notice>}
          <Stops of={customer} pending={totals?.pending} />
          {customer.suspended && (
            <Notice tone="plain">
              It can be restored until <Time at={customer.delete_at} exact />.
            </Notice>
          )}
          {mayCall("ListDestinationSummaries") && (
            <Card title="Endpoints">
              <AllDestinations />
            </Card>
          )}
          {mayCall("ListHistories") && <Usage />}
          <div class="halves">
            <Card title="Quota and use">
              <Table rows={rowsOf(customer)} id={(row) => row.title} columns={columns} />
            </Card>
            <Card title="Details" padded>
              <Facts
                of={{
                  Labels: labelsText(customer),
                  Created: <Time at={customer.created?.at} exact />,
                  By: customer.created?.actor,
                  Reason: customer.created?.reason,
                }}
              />
            </Card>
          </div>
        </>
      )}
    </Loaded>
  );
}

const limits: [keyof Quota, string][] = [
  ["destinations", "Destinations"],
  ["streams", "Streams"],
  ["partitions", "Partitions"],
  ["subscriptions", "Subscriptions"],
  ["stored_bytes", "Stored"],
  ["messages_per_second", "Messages per second"],
];

type Row = { title: string; use: string; limit: string; reached: boolean };

const rowsOf = ({ quota, use }: Namespace): Row[] =>
  limits.map(([field, title]) => {
    const format = field === "stored_bytes" ? bytes : count;
    const limit = quota?.[field];
    return {
      title,
      use: format(use?.[field]),
      limit: limit === undefined ? "None" : format(limit),
      reached: Number(use?.[field]) >= Number(limit),
    };
  });

const columns: Column<Row>[] = [
  {
    title: "Resource",
    cell: ({ title, reached }) => (
      <>
        {title} {reached && <Badge tone="warn">At the limit</Badge>}
      </>
    ),
  },
  { title: "Use", numeric: true, cell: (row) => row.use },
  { title: "Limit", numeric: true, cell: (row) => row.limit },
];
