import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { useFollowed } from "../actions/OperationDialog";
import { type Preset, useRecover } from "../actions/Recover";
import { RecoverProgress, RecoverSummary, recoverResult } from "../actions/RecoverSummary";
import { SecretDialog } from "../actions/Secret";
import { switchAction } from "../actions/Switch";
import { LifetimeNotice, WaitingNotice } from "../actions/Waiting";
import { api, hasReason, request } from "../api/client";
import { errorText, refusalText } from "../api/errors";
import { createOperation, follow, isOpen, type Order } from "../api/operations";
import type { Operation, RevealedSecret, RevealSecretResponse, Stop } from "../api/schema";
import { link, navigate } from "../lib/router";
import type { Offer } from "../ui/Actions";
import { Button, CheckField } from "../ui/controls";
import { closeDialog, Dialog, openDialog, openLastingDialog } from "../ui/Dialog";
import { FormDialog, type IdFor } from "../ui/Form";
import { Notice } from "../ui/states";
import { Copyable, prose } from "../ui/values";
import { reason, useCatalog, useMay } from "./session";
import { hasStop, Outcome } from "./stops";

/** A longer operation goes on in the background. */
const followMs = 5000;

type ConfirmProps = { title: string; label: string; order: Order; children: ComponentChildren };

/** An operation can complete although it has left something undone, as a recover can leave out its one event. */
function closeUnlessLeft(operation: Operation) {
  if (operation.error) throw new Error(errorText(operation.error));
  if (Number(recoverResult(operation)?.left_out?.past_expire_at)) throw new Error(refusalText("EXPIRE_AT_PASSED"));
  closeDialog();
}

function Confirm({ order, ...form }: ConfirmProps) {
  async function submit(idFor: IdFor) {
    const end = Date.now() + followMs;
    closeUnlessLeft(await follow(await createOperation(idFor(order), reason, order), () => Date.now() < end));
  }
  return <FormDialog {...form} submit={submit} />;
}

type Props = { name: string };

export const PauseDialog = ({ name }: Props) => (
  <Confirm title="Pause this endpoint" label="Pause" order={{ pause_lane: { destination: name } }}>
    <p>Nothing is sent until you resume it. Events wait until then, for up to 30 days.</p>
    <LifetimeNotice name={name} />
  </Confirm>
);

export const switchOffer = (name: string, off: boolean) =>
  switchAction({
    name,
    off,
    subscribes: true,
    noun: "endpoint",
    qualify: (promise) => (
      <Outcome name={name} ends={["SWITCHED_OFF"]}>
        {promise}
      </Outcome>
    ),
  });

/** The actions that end an endpoint's stops. During the provider's hold, a link can resume nothing. */
export function useStopOffers(name: string, stops: Stop[]): Offer[] {
  const needs = (action: string) => stops.some((stop) => stop.action === action);
  const operates = useMay("operate") && !hasStop(stops, "ON_HOLD");
  const resume = (label: string) => <ResumeDialog name={name} label={label} disabled={needs("recover")} />;
  return [
    useMay("edit") && needs("switch_on") && switchOffer(name, true),
    operates && needs("resume_lane") && { label: "Resume", opens: resume("Resume"), fits: true },
    operates && needs("recover") && { label: "Recover", opens: <RecoverDialog name={name} />, fits: true },
    operates && needs("recover") && !needs("resume_lane") && { label: "Enable", opens: resume("Enable") },
  ];
}

function ResumeDialog({ name, label, disabled }: Props & { label: string; disabled: boolean }) {
  const [skip, setSkip] = useState(false);
  return (
    <Confirm
      title={`${label} this endpoint`}
      label={label}
      order={{ resume_lane: { destination: name, skip_missed: skip } }}
    >
      <Outcome name={name} ends={["PAUSED", "DISABLED"]}>
        <p>Events that are waiting are sent. Those that have failed are not; use Recover for them.</p>
      </Outcome>
      {disabled && <CheckField label="Skip the events from while it was disabled" value={skip} onValue={setSkip} />}
    </Confirm>
  );
}

export function RecoverDialog({ name, preset }: Props & { preset?: Preset }) {
  const knownTypes = useCatalog().map((type) => type.name);
  const { order, ready, fields } = useRecover(name, "event", { preset, knownTypes });
  async function submit(idFor: IdFor) {
    openDialog(<RecoveringDialog created={await createOperation(idFor(order), reason, order)} />);
  }
  return (
    <FormDialog title="Recover events" label="Recover" disabled={!ready} submit={submit}>
      <p>Queues what has failed or still waits for the endpoint's current URL, with the same event IDs.</p>
      {fields}
    </FormDialog>
  );
}

function RecoveringDialog({ created }: { created: Operation }) {
  const { operation, error } = useFollowed(created);
  const result = recoverResult(operation);
  const open = isOpen(operation);
  return (
    <Dialog title="Recovering">
      {open && <RecoverProgress operation={operation} noun="event" />}
      {result && <RecoverSummary result={result} noun="event" verb="queued" />}
      {!open && !result && <Notice tone="warn">It has ended early. {prose(error?.message)}</Notice>}
      {open && error && <Notice tone="warn">Its progress could not be read. {prose(error.message)}</Notice>}
      <div class="buttons">
        <Button look="primary" onClick={closeDialog}>
          {open ? "Continue in the background" : "Done"}
        </Button>
      </div>
    </Dialog>
  );
}

export const ResendDialog = ({ name, id, chat }: Props & { id: string; chat: boolean }) => (
  <Confirm title="Resend this event" label="Resend" order={{ replay: { message_ids: [id], allow_duplicate: true } }}>
    <Outcome name={name}>
      <p>
        It is sent to the current URL, even if the endpoint has it already.
        {!chat && " A receiver that drops a repeated webhook-id may ignore it."}
      </p>
    </Outcome>
  </Confirm>
);

export const SendNowDialog = ({ name, id }: Props & { id: string }) => (
  <Confirm
    title="Send this event now"
    label="Send now"
    order={{ recover: { destination: name, message_id: id, allow_duplicate: true } }}
  >
    <Outcome name={name} ends={["DISABLED", "FAILING", "UNCERTAIN"]}>
      <p>It no longer waits for its next attempt. A disabled endpoint is enabled for it.</p>
    </Outcome>
  </Confirm>
);

const SecretsDialog = ({ name, secrets }: Props & { secrets: RevealedSecret[] }) => (
  <SecretDialog title="The signing secrets" destination={name}>
    <p>Each signature has its own secret. Use the one for the header that your server checks.</p>
    {secrets.map(({ scheme, header, secret }) => (
      <Notice key={scheme} tone="info">
        <p>
          <strong>For the header {header}</strong> ({scheme === "hmac" ? "HMAC" : "Standard Webhooks"})
        </p>
        <Copyable text={secret} />
      </Notice>
    ))}
  </SecretDialog>
);

export function RevealDialog({ name }: Props) {
  async function reveal() {
    const { secret, secrets = [] } = await request<RevealSecretResponse>(
      "POST",
      `${api(["destinations", name])}:revealSecret`,
      {},
    );
    const differ = secrets.some((other) => other.secret !== secret);
    openLastingDialog(
      differ ? (
        <SecretsDialog name={name} secrets={secrets} />
      ) : (
        <SecretDialog title="The signing secret" destination={name} secret={secret} revealable />
      ),
    );
  }
  return (
    <FormDialog title="Show the signing secret" label="Show" submit={reveal}>
      <p>Whoever has it can sign requests to your server. It is recorded that you have seen it.</p>
    </FormDialog>
  );
}

export function DeleteDialog({ name }: Props) {
  async function submit(idFor: IdFor) {
    const url = api(["destinations", name], { force: true, reason, operation_id: idFor(name) });
    // An earlier try whose answer was lost may have deleted it.
    await request("DELETE", url).catch((error) => hasReason(error, "DESTINATION_NOT_FOUND") || Promise.reject(error));
    navigate(link([]));
  }
  return (
    <FormDialog title="Delete this endpoint" label="Delete" danger submit={submit}>
      <WaitingNotice name={name} noun="event" tone="warn" outcome="will not be sent" />
      <p>It receives nothing more. This cannot be undone.</p>
    </FormDialog>
  );
}
