import { useState } from "preact/hooks";
import { api, request } from "../api/client";
import type { CreatePortalLinkResponse } from "../api/schema";
import { Button, SelectField, TextField } from "../ui/controls";
import { closeDialog, Dialog, openDialog } from "../ui/Dialog";
import { FormDialog } from "../ui/Form";
import { warningNotices } from "../ui/states";
import { Copyable, Time } from "../ui/values";

const lifetimes = { "3600s": "1 hour", "28800s": "8 hours", "86400s": "24 hours" };

/** Creates a link for somebody else. */
export function PortalLinkDialog() {
  const [user, setUser] = useState("");
  const [ttl, setTtl] = useState("3600s");
  async function submit() {
    const body = { ttl, user: user.trim() };
    const created = await request<CreatePortalLinkResponse>("POST", api(["portalLinks"]), body);
    openDialog(<CreatedDialog {...created} />);
  }
  return (
    <FormDialog title="Create a portal link" label="Create" submit={submit}>
      <TextField
        label="User"
        name="user"
        hint="Optional. Who gets the link, such as their ID in your application. The audit log names them beside you."
        focused
        maxBytes={100}
        value={user}
        onValue={setUser}
      />
      <SelectField label="Valid for" options={lifetimes} value={ttl} onValue={setTtl} />
    </FormDialog>
  );
}

const CreatedDialog = ({ url, expires_at, warnings }: CreatePortalLinkResponse) => (
  <Dialog title="The portal link">
    <p>
      Whoever has it can use this customer's portal with your rights until <Time at={expires_at} exact />.
    </p>
    <Copyable text={url} />
    {warningNotices(warnings)}
    <div class="buttons">
      <Button look="primary" onClick={closeDialog}>
        Done
      </Button>
    </div>
  </Dialog>
);
