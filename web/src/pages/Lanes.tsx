import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { Lane, LaneTarget, ListLanesResponse } from "../api/schema";
import { useSummaries } from "../api/summaries";
import { explainFailure, failureSentences } from "../lib/failures";
import { bytes, count, plural, words } from "../lib/format";
import { isDestination, link } from "../lib/router";
import { SendBadge } from "../ui/Badge";
import { Card, Facts } from "../ui/layout";
import { prose, Time } from "../ui/values";
import { StopList } from "./Stops";

export const useLanes = (destination = "") =>
  useQuery<ListLanesResponse>(destination && api(["lanes"], { destination, page_size: 1000 }));

/** Returns the function that says what waits behind a lane. Only a destination's summary counts events in streams. */
export function useLaneBacklogs(lanes: Lane[]) {
  const summaryOf = useSummaries([...new Set(lanes.map((lane) => lane.destination).filter(isDestination))]);
  return (lane: Lane) => {
    const waiting = lane.exports ? undefined : summaryOf(lane.destination)?.waiting;
    return waiting ? `${count(waiting)} waiting` : `${count(lane.pending)} pending`;
  };
}

/** Names the lane and its shard only where that tells it from the destination's other lanes. */
function laneTitle(lane: Lane, among: Lane[]) {
  const alike = among.filter(({ exports }) => exports === lane.exports);
  if (alike.length === 1) return lane.exports ? "Export of dead letters" : "Delivery";
  const name = lane.exports ? "Export lane" : `Lane ${lane.slot}`;
  return alike.some(({ shard }) => shard !== lane.shard) ? `${name} on shard ${lane.shard}` : name;
}

/** Tells the rows of a list apart where several are lanes of one destination. */
export function laneSuffix(lane: Lane, among: Lane[]) {
  if (lane.exports) return ", export of dead letters";
  const isSibling = (other: Lane) => other.namespace === lane.namespace && other.destination === lane.destination;
  return among.some((other) => isSibling(other) && !other.exports && other.slot > 0) ? `, lane ${lane.slot}` : "";
}

export function LaneCard({ lane, among }: { lane: Lane; among: Lane[] }) {
  const { limits, send_status, destination } = lane;
  // A lane also remembers earlier targets that no message waits for. Their failures no longer matter.
  const targets = lane.targets.filter((target) => target.current || target.oldest_due_at || target.in_flight);
  return (
    <Card title={laneTitle(lane, among)} aside={<SendBadge of={send_status} />} padded>
      {(send_status?.new_events ?? "SENT") === "SENT" && <strong>{prose(lane.hold_explanation)}</strong>}
      {/* The destination's own status has the stops of all other lanes. */}
      {lane.exports && <StopList stops={send_status?.stops} subject={{ destination }} />}
      <Facts
        of={{
          Pending: `${count(lane.pending)} of ${count(limits?.max_pending)} (${bytes(lane.pending_bytes)})`,
          "In flight": `${count(lane.in_flight)} of ${count(limits?.max_in_flight)}`,
          "Oldest due": lane.oldest_due_at && <Time at={lane.oldest_due_at} />,
          "Needs a decision": lane.uncertain_head && (
            <a href={link(["uncertain"], { message: lane.uncertain_head })}>
              {count(lane.behind_uncertain)} behind an uncertain message
            </a>
          ),
        }}
      />
      {targets.map((target) => (
        <Target key={target.destination_version} target={target} />
      ))}
    </Card>
  );
}

function Target({ target }: { target: LaneTarget }) {
  const { circuit, blocked, current, description, destination_version, limitations } = target;
  const failures = circuit?.consecutive_failures ? `, ${plural(circuit.consecutive_failures, "failure")} in a row` : "";
  // An open circuit stays open until a message is due.
  const trialAhead = Date.parse(circuit?.open_until ?? "") > Date.now();
  return (
    <Facts
      of={{
        "Earlier target": !current && `${description} (version ${destination_version})`,
        Circuit: words(circuit?.phase) + failures,
        "Next trial":
          circuit?.phase === "OPEN" &&
          (trialAhead ? <Time at={circuit.open_until} exact /> : "When the next message is due"),
        "Lowered limit":
          circuit?.ramp_reason === "TIMEOUTS" &&
          `${count(circuit.ramp_limit)} in flight, because several requests timed out together`,
        "Trials passed": circuit?.phase === "HALF_OPEN" && circuit.trial_successes,
        "Last error": circuit?.last_error_class && (
          <>
            {failureSentences(circuit.last_error_class)}
            <small>{circuit.last_error_detail}</small>
          </>
        ),
        Blocked: blocked && `${explainFailure(blocked.class)}: ${blocked.detail}`,
        Expected: blocked?.expected,
        Found: blocked?.found,
        Limitations: !!limitations?.length && limitations.map((text) => <div key={text}>{prose(text)}</div>),
      }}
    />
  );
}
