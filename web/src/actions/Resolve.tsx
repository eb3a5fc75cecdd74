import { useState } from "preact/hooks";
import { asError } from "../api/client";
import { createOperation, follow } from "../api/operations";
import type { ResolveVerdict, UncertainAttempt, UncertainFilter } from "../api/schema";
import { plural, shortId } from "../lib/format";
import { useRights } from "../shell/session";
import { openDialog } from "../ui/Dialog";
import { Form, type IdFor } from "../ui/Form";
import { Notice } from "../ui/states";
import { counting, DryRun, useDryRun } from "./DryRun";
import { ProgressDialog, ReasonField } from "./OperationDialog";
import { Preflight } from "./Preflight";

const choices = [
  { verdict: "PUBLISHED", label: "It arrived", effect: "The receiver's records show it. It becomes delivered." },
  {
    verdict: "NOT_PUBLISHED",
    label: "It did not arrive",
    effect: "The receiver's records rule it out. Its retry policy applies.",
  },
  { verdict: "RETRY", label: "Send it again", effect: "Nobody knows, and a duplicate is acceptable." },
  { verdict: "DEAD_LETTER", label: "Give up", effect: "It becomes a dead letter, marked as a possible duplicate." },
] as const;

// A namespace may have only 16 open operations, and others need some.
const concurrency = 4;

/** Makes one operation for each message, since the API selects many only by a filter. */
async function resolveEach(
  attempts: UncertainAttempt[],
  verdict: ResolveVerdict,
  reason: string,
  idFor: IdFor,
  report: (done: number) => void,
) {
  const queue = attempts.values();
  const failures: string[] = [];
  let done = 0;
  async function work() {
    for (const { message_id, generation } of queue) {
      const order = { resolve: { message_id, generation, verdict } };
      try {
        const created = await createOperation(idFor([order, reason]), reason, order);
        const { progress } = await follow(created);
        if (!Number(progress?.applied)) throw new Error("nothing was changed; it may have been resolved already");
        report(++done);
      } catch (error) {
        failures.push(`${shortId(message_id)}: ${asError(error).message}`);
      }
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work));
  if (failures.length) throw new Error(`${done} resolved, ${failures.length} failed. ${failures[0]}`);
}

type Props = {
  /** One of each message. The verdict is for the whole message. */
  attempts: UncertainAttempt[];
  /** If set, all that match are resolved, and `attempts` are only a sample. */
  filter?: Partial<UncertainFilter>;
  onDone: (summary: string) => void;
};

export function Resolve({ attempts, filter, onDone }: Props) {
  const [choice, setChoice] = useState<(typeof choices)[number]>();
  const [reason, setReason] = useState("");
  // After a click the focus moves on to the reason. Arrow keys must stay among the choices.
  const [pointed, setPointed] = useState(false);
  const [done, setDone] = useState(0);
  const { verdict, label } = choice ?? choices[2];
  const dryRun = useDryRun(filter && choice && { resolve: { filter, verdict, ...counting } });

  async function submit(idFor: IdFor) {
    if (!filter) {
      await resolveEach(attempts, verdict, reason, idFor, setDone).finally(() => setDone(0));
      return onDone(`Resolved ${plural(attempts.length, "message")}.`);
    }
    const order = { confirms: dryRun.confirms, resolve: { filter, verdict } };
    openDialog(
      <ProgressDialog title="Resolve all" created={await createOperation(idFor([order, reason]), reason, order)} />,
    );
    onDone("");
  }

  return (
    <div class="halves">
      <div class="stack">
        <h3>
          Preflight for “{label}”{filter && `, of the ${attempts.length} listed`}
        </h3>
        <Preflight attempts={attempts} verdict={verdict} />
      </div>
      {useRights().may("resolve") ? (
        <Form label="Resolve" submit={submit} disabled={!choice || (filter && !dryRun.total)}>
          <h3>Your decision</h3>
          <div class="choices" role="radiogroup" onPointerDown={() => setPointed(true)} aria-label="Your decision">
            {choices.map((option) => (
              <label key={option.verdict} class="check">
                <input type="radio" name="verdict" checked={option === choice} onChange={() => setChoice(option)} />
                <span>
                  <strong>{option.label}</strong>
                  <small>{option.effect}</small>
                </span>
              </label>
            ))}
          </div>
          {filter && choice && <DryRun result={dryRun} noun="message" verb="resolved" />}
          <ReasonField focused={pointed && !!choice} value={reason} onValue={setReason} />
          {done > 0 && <progress aria-label="Progress" max={attempts.length} value={done} />}
        </Form>
      ) : (
        <Notice tone="plain">Resolving needs the operator or admin role.</Notice>
      )}
    </div>
  );
}
