import { useState } from "preact/hooks";
import { api, get } from "../api/client";
import { useQuery } from "../api/query";
import type { DestinationSummary, HistoryPeriod, ListHistoriesResponse } from "../api/schema";
import { count, duration, sentence } from "../lib/format";
import { clockText, hourMs, periodText, weekdayText } from "../lib/periods";
import { useParams } from "../lib/router";
import type { Params } from "../lib/url";
import { type Bar, BarChart } from "../ui/BarChart";
import { axisTop, type LegendItem } from "../ui/Chart";
import { Tabs } from "../ui/filters";
import { Loaded, Notice } from "../ui/states";
import { choosePeriod, useChosenPeriod } from "./ChosenBar";
import { missingText, quartersOfDays, type Summary, summarize } from "./summary";

const refreshMs = 15_000;
const compact = new Intl.NumberFormat("en", { notation: "compact" });

async function loadHours(destination: string, week: boolean) {
  const read = async (params: Params) =>
    (await get<ListHistoriesResponse>(api(["histories"], { destination, ...params }))).histories[0];
  const day = await read({ total_only: week });
  if (!week) return day?.periods ?? [];
  // The week is counted back from the server's present, because the browser's clock may be wrong.
  const since = new Date(Date.parse(day?.total?.end ?? "") - 7 * 24 * hourMs).toJSON();
  return (await read({ since }))?.periods ?? [];
}

type Props = { destination: string; summary?: DestinationSummary; noun: "message" | "event" };

/** What a destination lacks now, and its results and response time over a day or a week. */
export function History({ destination, summary, noun }: Props) {
  const week = useParams().span === "week";
  const query = useQuery(`${destination} ${week}`, { load: () => loadHours(destination, week), everyMs: refreshMs });
  if (query.error && !query.data)
    return <Notice tone="plain">The charts could not be loaded. {sentence(query.error.message)}</Notice>;
  return (
    <section class="card history" aria-label="History">
      <Tabs param="span" options={{ "": "Day", week: "Week" }} />
      <h2>{summary ? missingText(summary, noun) : "…"}</h2>
      <Loaded query={query}>{(hours) => hours.length > 0 && <Charts hours={hours} week={week} noun={noun} />}</Loaded>
    </section>
  );
}

const outcomes = [
  { field: "succeeded", name: "Succeeded", tone: "good" },
  { field: "throttled", name: "Throttled", tone: "plain" },
  { field: "unconfirmed", name: "Unconfirmed", tone: "warn" },
  { field: "failed", name: "Failed", tone: "bad" },
  { field: "failedConnections", name: "Failed connections", tone: "unreached" },
] as const;

/** What one of the two charts shows of a period. */
type Measure = {
  figure: (period: Summary) => string;
  parts: (period: Summary) => Bar["parts"];
  details: (period: Summary) => LegendItem[];
};

const results: Measure = {
  figure: ({ tries }) => count(tries),
  parts: (period) => outcomes.map(({ field, tone }) => ({ tone, value: period[field] })),
  details: (period) => [
    ...outcomes
      .filter(({ field }) => period[field])
      .map(({ field, name, tone }) => ({ name, look: tone, value: count(period[field]) })),
    ...(period.expired ? [{ name: "Expiries", value: count(period.expired) }] : []),
  ],
};

const responseTime: Measure = {
  figure: ({ meanSeconds }) => (meanSeconds ? duration(meanSeconds) : "Not measured"),
  parts: ({ meanSeconds }) => [{ tone: "info", value: meanSeconds }],
  details: ({ median, p95 }) =>
    [
      { name: "Median", value: median },
      { name: "95th percentile", value: p95 },
    ].filter(({ value }) => value),
};

function figureOf(measure: Measure, period: Summary) {
  if (!period.recorded) return "Not recorded";
  return period.tries ? measure.figure(period) : "None";
}

function labelOf(measure: Measure, period: Summary) {
  const facts = [figureOf(measure, period), ...measure.details(period).map(({ name, value }) => `${name} ${value}`)];
  if (period.recorded && !period.complete) facts.push("Partly recorded");
  return `${periodText(period.start, period.end)}: ${facts.join(", ")}`;
}

/** A message with a written lifetime also expires in a pause. Such a period must not look idle. */
const lookOf = ({ complete, expired }: Summary) => `${complete ? "" : "unrecorded"} ${expired ? "bad" : ""}`;

function tickOf({ start }: Summary, week: boolean, barsLeft: number) {
  const hour = new Date(start).getHours();
  // A text is wider than its bar, so the last bars have no room for one.
  if (week) return hour < 6 && barsLeft > 1 ? weekdayText(start) : "";
  return hour % 6 === 0 && barsLeft > 3 ? clockText(start) : "";
}

function Charts({ hours, week, noun }: { hours: HistoryPeriod[]; week: boolean; noun: string }) {
  const [pointedAt, setPointedAt] = useState<number>();
  const chosen = useChosenPeriod();
  const periods = (week ? quartersOfDays(hours) : hours.map((hour) => [hour])).map(summarize);
  const whole = summarize(hours);
  // The newest bar of a week grows with each hour, and then no longer equals the period that was chosen.
  const chosenBar = periods.find(({ start, end }) => start === chosen?.start && end === chosen.end);
  const shown = periods.find(({ start }) => start === pointedAt) ?? chosenBar ?? whole;
  const chartOf = (measure: Measure) => ({
    figure: figureOf(measure, shown),
    onPoint: setPointedAt,
    bars: periods.map((period, i) => ({
      key: period.start,
      label: labelOf(measure, period),
      tick: tickOf(period, week, periods.length - i),
      parts: measure.parts(period),
      look: lookOf(period),
      chosen: period === chosenBar,
      onChoose:
        period.tries || period.expired ? () => choosePeriod(period === chosenBar ? undefined : period) : undefined,
    })),
  });
  const gaps = shown.complete ? [] : [{ name: "Not recorded", look: "unrecorded" }];
  const slowest = Math.max(0.1, ...periods.map(({ meanSeconds }) => meanSeconds));
  const busiest = Math.max(2, ...periods.map(({ tries }) => tries));
  return (
    <>
      <small>
        {shown === whole ? `Last ${week ? "7 days" : "24 hours"}` : periodText(shown.start, shown.end)}:{" "}
        {shown.recorded ? `${count(shown.delivered)} delivered.` : "not recorded."}
        {shown === whole && whole.tries > 0 && ` Choose a bar to list its ${noun}s.`}
      </small>
      <div class="charts">
        <BarChart
          title="Tries"
          top={axisTop(busiest)}
          format={compact.format}
          legend={[...results.details(shown), ...gaps]}
          {...chartOf(results)}
        />
        <BarChart
          title="Mean response time"
          top={axisTop(slowest)}
          format={duration}
          legend={responseTime.details(shown)}
          {...chartOf(responseTime)}
        />
      </div>
    </>
  );
}
