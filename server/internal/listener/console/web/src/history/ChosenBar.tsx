import { periodText } from "../lib/periods";
import { link, navigate, route, useParams, withParams } from "../lib/router";
import { CheckField, IconButton } from "../ui/controls";
import { Empty } from "../ui/states";

// A bar counts attempts by the time at which they ended. Its list therefore selects by that time too, and not by when
// the messages were accepted. The chosen bar is in the location, as the parameters `from` and `to`.

type Period = { start: number; end: number };
type Props = { noun: "message" | "event" };

export function useChosenPeriod(): Period | undefined {
  const { from = "", to = "" } = useParams();
  const period = { start: Date.parse(from), end: Date.parse(to) };
  return period.start < period.end ? period : undefined;
}

const timestamp = (at: number) => new Date(at).toJSON();

/** Chooses a period, or none. The list's other filters are dropped, because they would hide a part of the bar. */
export function choosePeriod(period?: Period) {
  const { path, params } = route.value;
  navigate(
    link(path, { span: params.span, ...(period && { from: timestamp(period.start), to: timestamp(period.end) }) }),
  );
}

/** The filters of ListMessages for the chosen bar, if there is one. */
export function useBarFilters() {
  const period = useChosenPeriod();
  const { failed } = useParams();
  if (!period) return undefined;
  return {
    attempted_after: timestamp(period.start),
    attempted_before: timestamp(period.end),
    attempt_failed: !!failed,
  };
}

const reveal = (element: HTMLElement | null) => queueMicrotask(() => element?.scrollIntoView({ block: "nearest" }));

/** The header of a bar's list. It names the ways in which the list differs from the bar's counts. */
export function ChosenBar({ noun }: Props) {
  const period = useChosenPeriod();
  const { failed } = useParams();
  if (!period) return null;
  return (
    <header class="chosen-bar spread" ref={reveal}>
      <div role="status">
        <h2>Attempted {periodText(period.start, period.end)}</h2>
        <small>
          Includes retries of older {noun}s, but no {noun}s that are no longer kept. States are as of now.
        </small>
      </div>
      <CheckField
        label="Only unsuccessful attempts"
        value={!!failed}
        onValue={(only) => navigate(withParams({ failed: only }))}
      />
      <IconButton icon="close" label={`Show the newest ${noun}s`} onClick={() => choosePeriod()} />
    </header>
  );
}

export const NoneKept = ({ noun }: Props) => (
  <Empty icon="clock" title={`No ${noun} with such an attempt is kept`}>
    The charts still count the attempts of {noun}s that have been removed.
  </Empty>
);
