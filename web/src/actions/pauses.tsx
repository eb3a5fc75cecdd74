import type { Order } from "../api/operations";
import type { Cluster, Stop } from "../api/schema";
import { isDestination } from "../lib/router";
import { useRights } from "../shell/session";
import type { Action, Offer } from "../ui/Actions";
import { OperationDialog, operationAction } from "./OperationDialog";
import { LifetimeNotice } from "./Waiting";

const effect = "Requests in flight finish and no new ones start. Messages are still accepted, and wait for the resume.";

export const pauseAction = (subject: string, order: Order): Action => ({
  label: "Pause",
  opens: (
    <OperationDialog title={`Pause: ${subject}`} label="Pause" order={order}>
      <p>{effect}</p>
      {isDestination(subject) && <LifetimeNotice name={order.pause_lane?.destination} />}
    </OperationDialog>
  ),
});

/** A paused cluster has a finding, which offers the resume. */
export function useClusterPause() {
  const { may } = useRights();
  return ({ paused_by_operator }: Cluster): Offer =>
    may("pause_cluster") &&
    !paused_by_operator &&
    operationAction({ label: "Pause all sending", effect, order: { pause_cluster: {} } });
}

const resumes = {
  restore_namespace: { label: "Restore the namespace", field: "namespace" },
  resume_cluster: { label: "Resume the cluster", field: "" },
  resume_namespace: { label: "Resume the namespace", field: "namespace" },
  resume_lane: { label: "Resume", field: "destination" },
};

/** What a dialog says of the stops that its action does not end. Empty if there are none. */
export const remainder = (stops: Stop[]) =>
  stops.length ? `Messages will still wait, for other reasons. ${stops.map((stop) => stop.explanation).join(" ")}` : "";

export function resumeAction(kind: keyof typeof resumes, subject = "", remaining: Stop[] = [], warning = "") {
  const { label, field } = resumes[kind];
  const promise = "Waiting messages are sent, except where something else stops them, such as another pause.";
  const order = { [kind]: field ? { [field]: subject } : {} };
  return operationAction({ label, subject, order, effect: `${warning} ${remainder(remaining) || promise}` });
}

export const restoredWarning =
  "Stop the original cluster first, or both will send the same messages. Resuming cannot be undone.";
