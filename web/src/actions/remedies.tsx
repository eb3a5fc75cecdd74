import type { VNode } from "preact";
import { useContext } from "preact/hooks";
import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { Cluster, EventFate, EventTrace, Finding, Stop, Waiting } from "../api/schema";
import { link } from "../lib/router";
import { Caller, useRights } from "../shell/session";
import type { Offer } from "../ui/Actions";
import { recoverAction } from "./DestinationActions";
import { operationAction } from "./OperationDialog";
import { remainder, restoredWarning, resumeAction } from "./pauses";
import { presetFor } from "./Recover";
import { switchAction } from "./Switch";

// A node's explanations advise actions. These hooks find each action, so that a page can offer it beside the advice.

const clusterTexts = {
  repair_replicas: {
    label: "Repair replicas",
    effect: "The replicas are compared, and the state of each one that differs from the majority is replaced.",
  },
  reset_clock: {
    label: "Reset the clock",
    effect: "Correct the nodes' clocks first. The cluster's time is then set back to the time on which they agree.",
  },
};

const findingOperations: Record<string, keyof typeof clusterTexts> = {
  replica_quarantined: "repair_replicas",
  log_time_ahead: "reset_clock",
  removal_held: "reset_clock",
};

const changesWaiting = (cluster?: Cluster) => Number(cluster?.restored?.changes_waiting ?? 0);

export function useFindingRemedy(cluster: Cluster) {
  const { may } = useRights();
  const { paused } = cluster;
  return (finding: Finding): Offer => {
    if (finding.kind === "paused" && changesWaiting(cluster)) return false;
    // In a restored cluster, the first resume ends only the pause of the restore.
    if (finding.kind === (paused ? "paused" : "paused_by_operator"))
      return may("resume_cluster") && resumeAction("resume_cluster", "", [], paused ? restoredWarning : "");
    if (finding.kind === "namespaces_paused")
      return may("resume_namespace") && resumeAction("resume_namespace", finding.namespace);
    // A replica can stop for several reasons, and the node advises a repair for only one of them.
    const kind = finding.action === "repair_replicas" ? finding.action : findingOperations[finding.kind];
    return kind && may(kind) && operationAction({ ...clusterTexts[kind], order: { [kind]: {} } });
  };
}

/** What has the stops. `destination` may be a consumer group's lane, and is absent for a namespace. */
export type Subject = { destination?: string; subscribes?: boolean };

/** Turns the action that the server names for a stop into a control, if the caller may use it. */
export function useStopAction(stops: Stop[]) {
  const { may, mayCall } = useRights();
  const { namespace } = useContext(Caller);
  const restored = may("resume_cluster") && stops.some(({ cause }) => cause === "CLUSTER_RESTORED");
  const cluster = useQuery<Cluster>(restored ? api(["cluster"]) : "");
  return (stop: Stop, { destination = "", subscribes = false }: Subject): Offer => {
    const { action, cause } = stop;
    // Stops with the same action end one at a time, and in their order.
    if (stops.find((other) => other.action === action) !== stop) return false;
    const rest = stops.filter((other) => other !== stop && !(action === "resume_lane" && other.cause === "DISABLED"));
    const qualify = (promise: VNode) => (rest.length ? <p>{remainder(rest)}</p> : promise);
    switch (action) {
      case "restore_namespace":
        return may(action) && resumeAction(action, namespace, rest, "Its keys and links work again.");
      case "resume_cluster":
        if (restored && !cluster.data && !cluster.error) return false;
        if (changesWaiting(cluster.data)) return { label: "Review the undone changes", opens: link(["cluster"]) };
        return may(action) && resumeAction(action, "", rest, cause === "CLUSTER_RESTORED" ? restoredWarning : "");
      case "resume_namespace":
        return may(action) && resumeAction(action, namespace, rest);
      case "resume_lane":
        return may(action) && resumeAction(action, destination, rest);
      case "switch_on":
        return (
          mayCall("UpdateDestination") &&
          switchAction({ name: destination, off: true, subscribes, noun: "destination", qualify })
        );
      case "recover":
        return may(action) && recoverAction(destination, remainder(rest));
      case "resolve":
        return may(action) && { label: "Resolve", opens: link(["uncertain"], { destination }) };
      default:
        return false;
    }
  };
}

export const decisionOn = ({ cause }: Waiting, message?: string): Offer =>
  cause === "DECISION" && { label: "Resolve", opens: link(["uncertain"], { message }) };

export function useFateRemedy(trace: EventTrace) {
  const { may } = useRights();
  return (row: EventFate): Offer => {
    const { fate, waiting, destination, subscription, message, stops } = row;
    if (waiting) return may("resolve") && decisionOn(waiting, message?.id);
    const preset = presetFor(trace, row);
    if (preset) return may("recover") && recoverAction(destination, remainder(stops), preset);
    if (destination || fate !== "CREATED_LATER" || trace.entry_removed || !may("seek")) return false;
    return operationAction({
      label: "Seek to this event",
      subject: subscription,
      effect:
        "It gets this event and every later one that its filter includes, even those that it has received already.",
      order: { seek: { subscription, to: trace.published_at } },
    });
  };
}
