import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { ApiError, asError } from "../api/client";
import { withNames } from "../api/errors";
import { newId } from "../api/operations";
import { refreshAll } from "../api/query";
import { Button } from "./controls";
import { closeDialog, Dialog } from "./Dialog";
import { Notice } from "./states";
import { prose } from "./values";

/** Gives equal requests the same ID, so that trying again after a lost response does not act twice. */
export type IdFor = (request: unknown) => string;

type Props = {
  label: string;
  submit: (idFor: IdFor) => Promise<void>;
  cancel?: () => void;
  /** The text of the button that calls cancel. */
  dismiss?: string;
  danger?: boolean;
  disabled?: boolean;
  children: ComponentChildren;
};

const reveal = (element: HTMLElement | null) => element?.scrollIntoView({ block: "nearest" });

/** Calls the fields that an error is about by the labels that the form gives them. */
function withLabels(error: Error, form: HTMLFormElement | null) {
  const fields = new Set(error instanceof ApiError ? error.fields : []);
  const labelOf = (field: string) => form?.querySelector(`label:has([name="${field}"]) > span`)?.textContent;
  // Only the first mention is the field, since its name may be an ordinary word too.
  return withNames(error.message, (word) => (fields.delete(word) ? labelOf(word) : undefined));
}

/** A form that succeeds at most once, however often it is submitted. */
export function Form({ label, submit, cancel, dismiss = "Cancel", danger, disabled, children }: Props) {
  const element = useRef<HTMLFormElement>(null);
  const locked = useRef(false);
  const ids = useRef<Record<string, string>>({});
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<Error>();

  function idFor(request: unknown) {
    const key = JSON.stringify(request);
    ids.current[key] ??= newId();
    return ids.current[key];
  }

  async function onSubmit(event: Event) {
    event.preventDefault();
    if (locked.current || disabled) return;
    locked.current = true;
    setBusy(true);
    setError(undefined);
    try {
      await submit(idFor);
      refreshAll();
    } catch (failure) {
      locked.current = false;
      setBusy(false);
      setError(asError(failure));
    }
  }

  return (
    <form ref={element} class="stack" onSubmit={onSubmit}>
      {children}
      {error && (
        <div ref={reveal}>
          <Notice tone="bad">{prose(withLabels(error, element.current))}</Notice>
        </div>
      )}
      <div class="buttons">
        {cancel && <Button onClick={cancel}>{dismiss}</Button>}
        <button type="submit" class={`button primary ${danger ? "danger" : ""}`} disabled={busy || disabled}>
          {busy ? "Working…" : label}
        </button>
      </div>
    </form>
  );
}

/** A dialog with nothing but a form. Cancelling closes it. */
export const FormDialog = ({ title, ...form }: Omit<Props, "cancel"> & { title: string }) => (
  <Dialog title={title}>
    <Form {...form} cancel={closeDialog} />
  </Dialog>
);
