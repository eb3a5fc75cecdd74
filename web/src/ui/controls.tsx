import type { ComponentChildren } from "preact";
import { Icon, type IconName } from "./Icon";

type ButtonProps = {
  look?: "primary" | "danger";
  disabled?: boolean;
  onClick: () => void;
  children: ComponentChildren;
};

export const Button = ({ look, ...props }: ButtonProps) => (
  <button type="button" class={`button ${look ?? ""}`} {...props} />
);

export function IconButton({ icon, label, onClick }: { icon: IconName; label: string; onClick: () => void }) {
  return (
    <button type="button" class="icon-button" aria-label={label} title={label} onClick={onClick}>
      <Icon name={icon} />
    </button>
  );
}

type FieldProps<T> = { label: string; hint?: string; value: T; onValue: (value: T) => void };

/** Returns a function that gives a field the props with which it shows and changes one of a form's values. */
export function binderOf<Values>(values: Values, set: (change: object) => void) {
  return <Name extends keyof Values>(name: Name) => ({
    value: values[name],
    onValue: (value: Values[Name]) => set({ [name]: value }),
  });
}

type TextProps = FieldProps<string> & {
  /** The API's name of the field. An error that names it is shown with the label instead. */
  name?: string;
  placeholder?: string;
  required?: boolean;
  focused?: boolean;
  /** The API counts bytes of UTF-8. The attribute `maxlength` would count characters, and silently cut pasted text. */
  maxBytes?: number;
};
type InputType = { type?: undefined } | { type: "password" } | { type: "datetime-local" };

export const focus = (input: HTMLElement | null) => queueMicrotask(() => input?.focus());

export function TextField({ label, hint, onValue, focused, maxBytes = Infinity, ...props }: TextProps & InputType) {
  function onInput(input: HTMLInputElement) {
    const { length } = new TextEncoder().encode(input.value);
    input.setCustomValidity(length > maxBytes ? `${label} is too long: ${length} bytes, of at most ${maxBytes}.` : "");
    onValue(input.value);
  }
  return (
    <label class="field">
      <span>{label}</span>
      <input
        {...props}
        autocomplete="off"
        ref={focused ? focus : undefined}
        onInput={(event) => onInput(event.currentTarget)}
      />
      {hint && <small>{hint}</small>}
    </label>
  );
}

export function CodeField({ label, hint, value, onValue, rows }: FieldProps<string> & { rows: number }) {
  return (
    <label class="field">
      <span>{label}</span>
      <textarea rows={rows} spellcheck={false} value={value} onInput={(event) => onValue(event.currentTarget.value)} />
      {hint && <small>{hint}</small>}
    </label>
  );
}

export function SelectField({
  label,
  hint,
  value,
  onValue,
  options,
}: FieldProps<string> & { options: Record<string, string> }) {
  return (
    <label class="field">
      <span>{label}</span>
      <select value={value} onChange={(event) => onValue(event.currentTarget.value)}>
        {Object.entries(options).map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
      {hint && <small>{hint}</small>}
    </label>
  );
}

export function CheckField({ label, hint, value, onValue }: FieldProps<boolean>) {
  return (
    <label class="check">
      <input type="checkbox" checked={value} onChange={() => onValue(!value)} />
      <span>
        {label}
        {hint && <small>{hint}</small>}
      </span>
    </label>
  );
}
