import type { ComponentChildren } from "preact";
import type {
  Fate,
  GenerationState,
  OperationState,
  SendState,
  SendStatus,
  SideEffect,
  UndoneChange,
} from "../api/schema";
import { words } from "../lib/format";

export type Tone = "good" | "bad" | "warn" | "info" | "plain";

export const Badge = ({ tone, children }: { tone: Tone; children: ComponentChildren }) => (
  <span class={`badge ${tone}`}>{children}</span>
);

const tones: Record<string, Tone> = {
  DELIVERED: "good",
  PUBLISHED: "good",
  COMPLETED: "good",
  SENDING: "good",
  READY: "good",
  REPEATED: "good",
  DEAD_LETTERED: "bad",
  EXPIRED: "bad",
  NOT_PUBLISHED: "bad",
  RECEIVER_ERROR: "bad",
  REJECTED: "bad",
  FAILING: "bad",
  FAILED: "bad",
  DISABLED: "bad",
  NOT_KNOWN: "warn",
  WAITING: "info",
  UNCERTAIN: "warn",
  UNKNOWN: "warn",
  COMPLETED_WITH_OUTSTANDING: "warn",
  PAUSED: "warn",
  ON_HOLD: "warn",
  NEEDS_A_DECISION: "warn",
  BEHIND: "warn",
  NO_LEADER: "warn",
  IN_FLIGHT: "info",
  RETRY_WAIT: "info",
  REGISTERED: "info",
  APPLYING: "info",
} satisfies Partial<
  Record<GenerationState | SideEffect | OperationState | SendState | Fate | UndoneChange["state"], Tone>
>;

export const toneOf = (state: string) => tones[state] ?? "plain";
export const State = ({ of }: { of: string }) => <Badge tone={toneOf(of)}>{words(of)}</Badge>;

/** The server's word for a destination, a lane or a subscription. */
export const SendBadge = ({ of }: { of?: SendStatus }) => (of ? <State of={of.state} /> : null);
