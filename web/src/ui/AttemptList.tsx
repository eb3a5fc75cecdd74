import { type ComponentChildren, Fragment } from "preact";
import { useState } from "preact/hooks";
import type { Attempt } from "../api/schema";
import { plural } from "../lib/format";
import { Button } from "./controls";

const attemptsShown = 20;

type Props = { attempts: Attempt[]; step: (attempt: Attempt) => ComponentChildren };

/** The items of a timeline for the newest attempts, after a button that shows the earlier ones. */
export function AttemptList({ attempts, step }: Props) {
  const [shown, setShown] = useState(attemptsShown);
  return (
    <>
      {attempts.length > shown && (
        <li class="plain">
          <Button onClick={() => setShown(Infinity)}>Show {plural(attempts.length - shown, "earlier attempt")}</Button>
        </li>
      )}
      {attempts.slice(-shown).map((attempt) => (
        <Fragment key={attempt.number}>
          <OmittedAttempts attempts={attempts} before={attempt} />
          {step(attempt)}
        </Fragment>
      ))}
    </>
  );
}

/** The item of a timeline for a gap in the numbers of attempts, if there is one before this attempt. */
function OmittedAttempts({ attempts, before }: { attempts: Attempt[]; before: Attempt }) {
  const previous = attempts[attempts.indexOf(before) - 1];
  const omitted = before.number - (previous?.number ?? 0) - 1;
  if (omitted <= 0) return null;
  return (
    <li class="plain">
      <small>{plural(omitted, before.consumer ? "attempt" : "throttled attempt")} not kept</small>
    </li>
  );
}
