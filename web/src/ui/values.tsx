import { useMemo, useRef, useState } from "preact/hooks";
import namespacedCommands from "../generated/commands.json";
import { bytes, count, exactTime, type Figure, mayBeAny, relativeTime, sentence, shortId } from "../lib/format";
import { asHex, asText, fromBase64, indentJson } from "../lib/payload";
import { laneLink, laneName, link } from "../lib/router";
import { chosenNamespace } from "../shell/namespace";
import { Button, IconButton } from "./controls";

export function Time({ at, exact }: { at?: string; exact?: boolean }) {
  if (!at) return <span class="muted">–</span>;
  return (
    <time dateTime={at} title={exact ? at : exactTime(at)}>
      {exact ? exactTime(at) : relativeTime(at)}
    </time>
  );
}

// A node puts a user's text in double quotes. The first group matches it, so that nothing within it is changed.
const pieces = /("(?:[^"\\]|\\.)*")|`([^`]+)`|(?<![^\s(])(\d{4}-\d\d-\d\dT[\d:.]+Z)/;

/** Makes sentences of a node's phrases. Commands between backticks become code, and times become local. */
export function prose(...phrases: (string | undefined)[]) {
  const text = phrases.flatMap((phrase) => (phrase ? sentence(phrase).replace(/[^.?!]$/, "$&.") : [])).join(" ");
  // split gives the text before each match, and then the three groups.
  return text.split(pieces).map((part, i) => {
    if (part && i % 4 === 2) return <code>{inChosenNamespace(part)}</code>;
    return part && i % 4 === 3 ? <Time at={part} exact /> : part;
  });
}

/** A command on a customer's objects must name the customer, or it would act on the namespace of the user's key. */
function inChosenNamespace(code: string): string {
  const onObjects = namespacedCommands.some((command) => `${code} `.startsWith(`${command} `));
  const named = /--(all-)?namespace/.test(code);
  return chosenNamespace && onObjects && !named ? `${code} --namespace ${chosenNamespace}` : code;
}

export const Amount = ({ of }: { of: Figure }) => <span class={mayBeAny(of) ? "" : "muted"}>{count(of)}</span>;
export const LaneLink = ({ name }: { name: string }) => <a href={laneLink(name)}>{laneName(name)}</a>;

export function MessageLink({ id, note }: { id: string; note?: string }) {
  return (
    <>
      <a class="id" href={link(["messages", id])} title={id}>
        {shortId(id)}
      </a>
      {note && <small class="clipped">{note}</small>}
    </>
  );
}

export function Copyable({ text }: { text: string }) {
  const [result, setResult] = useState<"copied" | "selected">();
  const shown = useRef<HTMLElement>(null);
  async function copy() {
    try {
      await navigator.clipboard.writeText(text);
    } catch {
      // A frame of another origin and a page without TLS have no clipboard, but may copy what is selected.
      if (shown.current) getSelection()?.selectAllChildren(shown.current);
      if (!document.execCommand("copy")) return setResult("selected");
    }
    setResult("copied");
    setTimeout(() => setResult(undefined), 1500);
  }
  return (
    <span class="copyable">
      <code ref={shown}>{text}</code>
      <IconButton icon={result === "copied" ? "check" : "copy"} label="Copy" onClick={copy} />
      {result === "selected" && <small role="status">It is selected. Press Ctrl+C or ⌘C to copy it.</small>}
    </span>
  );
}

// biome-ignore lint/a11y/noNoninteractiveTabindex: a long text scrolls, and the keyboard must reach it
export const Code = ({ children }: { children: string }) => <pre tabIndex={0}>{children}</pre>;

export const FoldedCode = ({ title, text, open }: { title: string; text: string; open?: boolean }) => (
  <details open={open}>
    <summary>{title}</summary>
    <Code>{text}</Code>
  </details>
);

const shownBytes = 48 << 10;

export function Payload({ base64, name }: { base64: string; name: string }) {
  const shown = base64.slice(0, (shownBytes / 3) * 4);
  const cut = shown.length < base64.length;
  const text = useMemo(() => {
    const data = fromBase64(shown);
    return indentJson(asText(data, cut) ?? asHex(data));
  }, [shown, cut]);
  function download() {
    const href = URL.createObjectURL(new Blob([fromBase64(base64)], { type: "application/octet-stream" }));
    Object.assign(document.createElement("a"), { href, download: `${name}.bin` }).click();
    URL.revokeObjectURL(href);
  }
  if (!base64) return <p class="muted">No payload is stored.</p>;
  return (
    <>
      <Code>{text}</Code>
      <div class="spread">
        <small>{cut && `Only the first ${bytes(shownBytes)} are shown.`}</small>
        <Button onClick={download}>Download</Button>
      </div>
    </>
  );
}
