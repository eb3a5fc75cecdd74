import { useState } from "preact/hooks";
import { localTime, zoneName } from "../lib/format";
import { hourMs, presets } from "../lib/periods";
import { SelectField, TextField } from "../ui/controls";
import { LiveInput } from "../ui/filters";

const periods = {
  ...presets,
  all: "Everything that is kept",
  custom: "Choose the times…",
};

type Times = { since: Date; until: Date };

/** The choice of a period. A bound is null while its time is not valid, and undefined if there is none. */
export function usePeriod(label: string, initial?: Times) {
  const [opened] = useState(Date.now());
  const [period, setPeriod] = useState(initial ? "custom" : "all");
  const [since, setSince] = useState(localTime(initial?.since ?? new Date(opened - 24 * hourMs)));
  const [until, setUntil] = useState(initial ? localTime(initial.until) : "");
  const custom = period === "custom";
  const start = custom ? new Date(since) : new Date(opened - Number(period) * hourMs);
  const zone = `Time zone: ${zoneName()}`;
  const fields = (
    <>
      <SelectField label={label} options={periods} value={period} onValue={setPeriod} />
      {custom && (
        <div class="fields">
          <TextField label="Since" hint={zone} type="datetime-local" required value={since} onValue={setSince} />
          <TextField label="Until" hint="Optional" type="datetime-local" value={until} onValue={setUntil} />
        </div>
      )}
    </>
  );
  return {
    since: period === "all" ? undefined : start.toJSON(),
    until: custom && until ? new Date(until).toJSON() : undefined,
    fields,
  };
}

/**
 * A field for event types. Its text follows the typing after a pause, so that not every key starts a count. Until it
 * has `settled`, an operation would select other messages than the field says.
 */
export function useTypeField(label: string, example: string, initial = "", suggestions: string[] = []) {
  const [text, setText] = useState(initial);
  const [typed, setTyped] = useState(initial);
  const field = (
    <label class="field" for="chosen-types">
      <span>{label}</span>
      <LiveInput
        id="chosen-types"
        list="known-types"
        label={`${label}, such as ${example}`}
        value={text}
        onTyped={setTyped}
        onSettled={setText}
        onKeyDown={(event) => event.key === "Enter" && event.preventDefault()}
      />
      <datalist id="known-types">
        {suggestions.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </label>
  );
  return { text: text.trim(), settled: typed === text, field };
}
