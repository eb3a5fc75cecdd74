import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { arrowKeys } from "../lib/focus";
import { navigate } from "../lib/router";
import { Button } from "./controls";
import { openDialog } from "./Dialog";
import { Icon } from "./Icon";

export type Action = {
  label: string;
  /** A dialog, or the link to a page. */
  opens: VNode | string;
  /** Whether the present state calls for this action. */
  fits?: boolean;
  danger?: boolean;
};

/** When to use the actions that are easily confused, by their labels. */
const hints: Record<string, string> = {
  Recover: "After an outage, or to fill a gap: sends what was missed, or a period again.",
  "Retry now": "After a repair: sends only what still waits.",
  Pause: "For maintenance: new events wait until you resume.",
  "Switch off": "When events are not wanted: new ones are skipped.",
};

/** An action, unless the state or the caller's rights rule it out. */
export type Offer = Action | false | undefined;

const run = ({ opens }: Action) => (typeof opens === "string" ? navigate(opens) : openDialog(opens));

export function ActionButton({ action, look }: { action: Offer; look?: "primary" }) {
  if (!action) return null;
  return (
    <Button look={look} onClick={() => run(action)}>
      {action.label}
    </Button>
  );
}

/** Shows the first action that fits as a button, and the others in a menu. */
export function Actions({ offers }: { offers: Offer[] }) {
  const actions = offers.filter((offer) => !!offer);
  const first = actions.find(({ fits }) => fits);
  const others = actions.filter((action) => action !== first);
  return (
    <>
      <ActionButton action={first} look="primary" />
      {others.length > 1 ? (
        <Menu label={first ? "More" : "Actions"} actions={others} />
      ) : (
        <ActionButton action={others[0]} />
      )}
    </>
  );
}

function Menu({ label, actions }: { label: string; actions: Action[] }) {
  const [open, setOpen] = useState(false);
  const opener = useRef<HTMLButtonElement>(null);
  const list = useRef<HTMLDivElement>(null);

  function close() {
    setOpen(false);
    opener.current?.focus();
  }

  function choose(action: Action) {
    close(); // first, because a dialog returns the focus to the element that had it
    run(action);
  }

  useLayoutEffect(() => {
    if (!open) return;
    list.current?.querySelector("button")?.focus();
    const listeners = new AbortController();
    const { signal } = listeners;
    function closeIfOutside({ target }: Event) {
      if (!(target instanceof Element && target.closest(".menu"))) setOpen(false);
    }
    // A click outside the portal's frame arrives only as the window's blur.
    for (const type of ["pointerdown", "focusin", "blur"]) addEventListener(type, closeIfOutside, { signal });
    addEventListener("keydown", ({ key }) => key === "Escape" && close(), { signal });
    return () => listeners.abort();
  }, [open]);

  return (
    <div class="menu">
      <button
        type="button"
        class="button"
        ref={opener}
        aria-haspopup="menu"
        aria-expanded={open}
        onClick={() => setOpen(!open)}
      >
        {label}
        <Icon name="down" />
      </button>
      <div role="menu" ref={list} aria-label={label} hidden={!open} onKeyDown={arrowKeys("ArrowUp", "ArrowDown")}>
        {actions.map((action) => (
          <button
            key={action.label}
            type="button"
            role="menuitem"
            tabIndex={-1}
            class={action.danger ? "bad" : ""}
            data-hint={hints[action.label]}
            onClick={() => choose(action)}
          >
            {action.label}
          </button>
        ))}
      </div>
    </div>
  );
}
