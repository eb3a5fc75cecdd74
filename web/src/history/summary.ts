import type { DestinationSummary, HistoryPeriod, OutcomeCounts } from "../api/schema";
import { count, duration, mayBeAny, plural, sentence, sum } from "../lib/format";

export type Summary = ReturnType<typeof summarize>;

const measured = ({ response_times }: OutcomeCounts) => sum(response_times, (bucket) => bucket.count);
const totalSeconds = (hour: OutcomeCounts) => measured(hour) * Number.parseFloat(hour.mean_response_time ?? "0");

/** Adds up consecutive hours. */
export function summarize(hours: HistoryPeriod[]) {
  const counted = hours.flatMap(({ outcomes }) => outcomes ?? []);
  const responses = sum(counted, measured);
  const attempts = {
    succeeded: sum(counted, (hour) => hour.succeeded),
    failed: sum(counted, (hour) => hour.failed),
    throttled: sum(counted, (hour) => hour.throttled),
    unconfirmed: sum(counted, (hour) => hour.unknown),
  };
  const attempted = sum(Object.values(attempts), Number);
  const failedConnections = sum(counted, (hour) => hour.failed_connections);
  return {
    start: Date.parse(hours[0]?.start ?? ""),
    end: Date.parse(hours.at(-1)?.end ?? ""),
    recorded: counted.length > 0,
    complete: hours.every(({ coverage }) => coverage === "COMPLETE"),
    ...attempts,
    attempts: attempted,
    failedConnections,
    tries: attempted + failedConnections,
    delivered: sum(counted, (hour) => hour.delivered),
    expired: sum(counted, (hour) => hour.expired),
    meanSeconds: responses && sum(counted, totalSeconds) / responses,
    median: quantile(counted, 0.5),
    p95: quantile(counted, 0.95),
  };
}

/** Only buckets are stored, so a quantile is given as a bound. It is empty if nothing was measured. */
function quantile(hours: OutcomeCounts[], share: number) {
  const buckets = hours.find(measured)?.response_times ?? [];
  let left = share * sum(hours, measured);
  for (const [i, { up_to }] of buckets.entries()) {
    left -= sum(hours, (hour) => hour.response_times[i]?.count);
    if (left <= 0) return up_to ? `up to ${duration(up_to)}` : `over ${duration(buckets[i - 1]?.up_to)}`;
  }
  return "";
}

/**
 * Says what a destination lacks at present. The hours cannot tell that: they do not count what waits, and they keep
 * counting a failure after it was recovered.
 */
export function missingText({ waiting, totals }: DestinationSummary, noun: "message" | "event") {
  const { dead_letters = 0, expired = 0 } = totals ?? {};
  // The portal lists events by state, and a dead letter can have either state, so only the sum agrees with its lists.
  const ended =
    noun === "event"
      ? { "failed or expired": Number(dead_letters) + Number(expired) }
      : { failed: dead_letters, expired };
  const parts = Object.entries({ waiting, ...ended })
    .filter(([, n]) => mayBeAny(n))
    .map(([state, n], i) => `${i ? count(n) : plural(n, noun)} ${state}`);
  return sentence(parts.join(", ")) || "Nothing is waiting or left to recover";
}

/** Groups hours by the quarter of the local day in which they begin, so that a week's bars line up with its days. */
export function quartersOfDays(hours: HistoryPeriod[]) {
  const quarters = Map.groupBy(hours, (hour) => {
    const start = new Date(hour.start ?? "");
    return `${start.getDate()} ${Math.floor(start.getHours() / 6)}`;
  });
  return [...quarters.values()];
}
