import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { api, hasReason, request } from "../api/client";
import { useQuery } from "../api/query";
import type { Destination, RotateSecretResponse } from "../api/schema";
import { Button, CheckField, focus, SelectField } from "../ui/controls";
import { closeDialog, Dialog, openLastingDialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { Notice } from "../ui/states";
import { Copyable, Time } from "../ui/values";

/** How the receiver checks the signatures of a destination. A chat service checks none. */
export function Verification({ of: { verification, http } }: { of: Destination }) {
  if (!verification || http?.format) return null;
  return (
    <p>
      {verification}{" "}
      {verification.includes("Standard Webhooks") && (
        <a href="https://www.standardwebhooks.com" target="_blank" rel="noreferrer">
          Find a library for your language
        </a>
      )}
    </p>
  );
}

type SecretProps = {
  title: string;
  destination: string;
  secret?: string;
  /** The reader can have the secret shown again later. */
  revealable?: boolean;
  children?: ComponentChildren;
};

/** Shows a secret, if there is one, and whatever else the response said. Open it as a lasting dialog. */
export function SecretDialog({ title, destination, secret, revealable, children }: SecretProps) {
  const { data } = useQuery<Destination>(api(["destinations", destination]), { live: false });
  return (
    <Dialog title={title}>
      {secret && (
        <Notice tone="info">
          {/* It takes the focus from the close button, which a second Enter on the form would press. */}
          <p tabIndex={-1} ref={focus}>
            <strong>The receiver checks signatures with this secret.{!revealable && " It is shown only once."}</strong>
          </p>
          <Copyable text={secret} />
        </Notice>
      )}
      {children}
      {data && <Verification of={data} />}
      {/* The second click of a double click on the form's button may land here. */}
      <div class="buttons" onClickCapture={(event) => event.detail > 1 && event.stopPropagation()}>
        <Button look="primary" onClick={closeDialog}>
          Done
        </Button>
      </div>
    </Dialog>
  );
}

const graces = {
  "86400s": "For 24 hours",
  "604800s": "For 7 days",
  "3600s": "For 1 hour",
  "0s": "Not at all: it has leaked",
};

type Props = { destination: string; reason: string; revealable?: boolean; children?: ComponentChildren };

export function RotateDialog({ destination, reason, revealable, children }: Props) {
  const [grace, setGrace] = useState("86400s");
  const [force, setForce] = useState<boolean>();
  async function rotate(idFor: IdFor) {
    const rotation = { grace, reason, force };
    const done = await request<RotateSecretResponse>("POST", `${api(["destinations", destination])}:rotateSecret`, {
      ...rotation,
      request_id: idFor(rotation),
    }).catch((error) => {
      if (!hasReason(error, "ROTATION_IN_PROGRESS")) throw error;
      setForce(false);
      throw new Error("The secret from before the last rotation still signs. Rotating again would stop it.");
    });
    openLastingDialog(
      <SecretDialog
        title="The secret was rotated"
        destination={destination}
        secret={done.generated_secret}
        revealable={revealable}
      >
        {!done.generated_secret && <Notice tone="warn">The new secret can no longer be shown. Rotate it again.</Notice>}
        {done.previous_secret_expires_at ? (
          <p>
            The old secret also signs until <Time at={done.previous_secret_expires_at} exact />.
          </p>
        ) : (
          <p>The old secret no longer signs.</p>
        )}
      </SecretDialog>,
    );
  }
  return (
    <FormDialog title="Rotate the signing secret" label="Rotate" submit={rotate}>
      <SelectField
        label="Keep signing with the old secret"
        hint="Until then every request has both signatures, so the receiver can change over at any time."
        options={graces}
        value={grace}
        onValue={setGrace}
      />
      {force !== undefined && <CheckField label="Stop the oldest secret now" value={force} onValue={setForce} />}
      {children}
    </FormDialog>
  );
}
