import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { api } from "../api/client";
import { useQuery } from "../api/query";
import type { SearchNamesResponse } from "../api/schema";
import { count, type Figure, localTime, mayBeAny, words, zoneName } from "../lib/format";
import { hourMs, presets } from "../lib/periods";
import { navigate, route, useParams, withParams } from "../lib/router";
import { useStore } from "../lib/store";
import { focus } from "./controls";

type LiveProps = {
  id?: string;
  list?: string;
  label: string;
  value?: string;
  focused?: boolean;
  onTyped?: (value: string) => void;
  onSettled: (value: string) => void;
  onKeyDown?: (event: KeyboardEvent) => void;
};

const typingPauseMs = 250;

/** Edits a value of the location, and reports it when the typing pauses. */
export function LiveInput({ label, value = "", onTyped, onSettled, focused, ...props }: LiveProps) {
  const [typed, setTyped] = useState<string>();
  const timer = useRef<number>(undefined);
  const page = useStore(route).path.join("/");
  // The typed text gives way only to another page or value. It outlasts a change of another filter, and keeps the space
  // at its end that the value lacks.
  useLayoutEffect(() => {
    if (value && value === typed?.trim()) return;
    clearTimeout(timer.current);
    setTyped(undefined);
  }, [page, value]);
  useLayoutEffect(() => () => clearTimeout(timer.current), []);
  function onInput(text: string) {
    setTyped(text);
    onTyped?.(text);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => onSettled(text), typingPauseMs);
  }
  return (
    <input
      {...props}
      type="search"
      ref={focused ? focus : undefined}
      autocomplete="off"
      spellcheck={false}
      aria-label={label}
      placeholder={label}
      value={typed ?? value}
      onInput={(event) => onInput(event.currentTarget.value)}
    />
  );
}

type TextFilterProps = {
  param: string;
  label: string;
  /** A filter that the API does not take together with this one. */
  excludes?: string;
  suggestions?: string[];
};

export function TextFilter({ param, label, excludes = param, suggestions }: TextFilterProps) {
  const apply = (value: string) =>
    navigate(withParams({ [excludes]: undefined, [param]: value.trim() }), { replace: true });
  const value = useParams()[param];
  // These filters need a whole name, so the names that begin with the input are suggested.
  const kind = param === "destination" || param === "subscription" ? (`${param}s` as const) : undefined;
  const names = useQuery<SearchNamesResponse>(kind && value ? api(["names"], { prefix: value }) : "", { live: false });
  const list = kind ?? (suggestions && `${param}s`);
  return (
    <>
      <LiveInput label={label} list={list} value={value} onSettled={apply} />
      {list && (
        <datalist id={list}>
          {(kind ? names.data?.[kind] : suggestions)?.map((name) => (
            <option key={name} value={name} />
          ))}
        </datalist>
      )}
    </>
  );
}

export function SelectFilter({ param, all, values }: { param: string; all: string; values: string[] }) {
  return (
    <select
      aria-label={words(param)}
      value={useParams()[param] ?? ""}
      onChange={(event) => navigate(withParams({ [param]: event.currentTarget.value }))}
    >
      <option value="">{all}</option>
      {values.map((value) => (
        <option key={value} value={value}>
          {words(value)}
        </option>
      ))}
    </select>
  );
}

type TabsProps = { param: string; options: Record<string, string>; counts?: Record<string, Figure> };

export function Tabs({ param, options, counts = {} }: TabsProps) {
  const current = useParams()[param] ?? "";
  return (
    <div class="tabs">
      {Object.entries(options).map(([value, text]) => (
        <a key={value} href={withParams({ [param]: value })} aria-current={value === current}>
          {text}
          {mayBeAny(counts[value]) && <strong>{count(counts[value])}</strong>}
        </a>
      ))}
    </div>
  );
}

/** A preset sets a fixed time. After this long its name is no longer true, and the time is shown instead. */
const presetLastsMs = 5 * 60_000;

function presetOf(after?: string, before?: string) {
  if (before) return "custom";
  if (!after) return "";
  const age = Date.now() - Date.parse(after);
  return Object.keys(presets).find((hours) => Math.abs(age - Number(hours) * hourMs) < presetLastsMs) ?? "custom";
}

/** Sets the parameters `after` and `before`. They are edited in local time, and kept in UTC for shared links. */
export function PeriodFilter({ event }: { event: string }) {
  const { after, before } = useParams();
  const [editing, setEditing] = useState(false);
  const chosen = editing ? "custom" : presetOf(after, before);
  function choose(value: string) {
    setEditing(value === "custom");
    if (value === "custom") return;
    const start = value && new Date(Date.now() - Number(value) * hourMs).toJSON();
    navigate(withParams({ after: start, before: undefined }));
  }
  return (
    <>
      <select aria-label={`${event} in`} value={chosen} onChange={({ currentTarget }) => choose(currentTarget.value)}>
        <option value="">Any time</option>
        {Object.entries(presets).map(([hours, text]) => (
          <option key={hours} value={hours}>
            {text}
          </option>
        ))}
        <option value="custom">Between…</option>
      </select>
      {chosen === "custom" && (
        <div class="inline" onInputCapture={() => setEditing(true)}>
          <TimeFilter param="after" label={`${event} from`} />
          <TimeFilter param="before" label="until" />
          <small>{zoneName()}</small>
        </div>
      )}
    </>
  );
}

function TimeFilter({ param, label }: { param: string; label: string }) {
  const apply = (text: string) => navigate(withParams({ [param]: new Date(text).toJSON() }), { replace: true });
  return (
    <label class="inline">
      <small>{label}</small>
      <input
        type="datetime-local"
        max="9999-12-31T23:59"
        value={localTime(new Date(useParams()[param] ?? ""))}
        onInput={(event) => apply(event.currentTarget.value)}
      />
    </label>
  );
}
