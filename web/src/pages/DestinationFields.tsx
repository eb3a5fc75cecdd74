import { useLayoutEffect, useState } from "preact/hooks";
import { chatNames } from "../lib/chat";
import { type Draft, isDraft, valueAt, withValue } from "../lib/draft";
import { words } from "../lib/format";
import { SelectField, TextField } from "../ui/controls";
import { Card } from "../ui/layout";

type Props = { draft: Draft; onDraft: (draft: Draft) => void };
type Field = {
  path: string;
  label: string;
  placeholder?: string;
  hint?: string;
  required?: boolean;
  list?: boolean;
  type?: "password";
};

const kinds = {
  http: "Webhook",
  kafka: "Kafka",
  nats: "NATS JetStream",
  redis: "Redis stream",
  grpc: "gRPC",
  sqs: "Amazon SQS",
  stream: "Sealane stream",
};

const isSigned = (kind: string) => kind === "http" || kind === "sqs";
export const signedWebhook = { signing: { standard_webhooks: { secret: { generate: true } } } };

const targetFields: Field[] = [
  { path: "http.url", label: "URL", placeholder: "https://example.com/webhooks" },
  { path: "kafka.brokers", label: "Brokers", placeholder: "host:9092,host:9093", list: true },
  { path: "kafka.topic", label: "Topic" },
  { path: "nats.url", label: "URL", placeholder: "nats://host:4222" },
  { path: "nats.subject", label: "Subject" },
  { path: "nats.stream", label: "Stream" },
  { path: "redis.url", label: "URL", placeholder: "redis://host:6379" },
  { path: "redis.stream", label: "Stream key" },
  { path: "grpc.address", label: "Address", placeholder: "host:443" },
  { path: "grpc.method", label: "Method", placeholder: "/package.Service/Method" },
  { path: "sqs.queue_url", label: "Queue URL", placeholder: "https://sqs.eu-west-1.amazonaws.com/123456789012/orders" },
  { path: "sqs.region", label: "Region", placeholder: "The one in the URL", required: false },
  { path: "sqs.encoding", label: "Encoding", placeholder: "None, or base64", required: false },
  { path: "sqs.role_arn", label: "Role ARN", hint: "Or give an access key.", required: false },
  { path: "sqs.access_key_id", label: "Access key ID", required: false },
  { path: "stream.name", label: "Stream" },
];

/** Numbers and durations are sent as typed. The server parses them, and its errors name the field. */
function Input({ draft, onDraft, path, list, ...field }: Props & Field) {
  const parse = (text: string) => (list && text ? text.split(",").map((item) => item.trim()) : text || undefined);
  // The draft is trimmed but the input is not, so that "2 min" can be typed.
  const [typed, setTyped] = useState("");
  const value = String(valueAt(draft, path) || "");
  return (
    <TextField
      {...field}
      name={path}
      value={typed.trim() === value ? typed : value}
      onValue={(text) => {
        setTyped(text);
        onDraft(withValue(draft, path, parse(text.trim())));
      }}
    />
  );
}

export function DestinationFields({ isNew, ...form }: Props & { isNew: boolean }) {
  const { draft, onDraft } = form;
  const kind = Object.keys(kinds).find((name) => draft[name]) ?? "http";
  // The two rates exclude each other, so the form has the one that is stored.
  const [unit] = useState(valueAt(draft, "lane.rate_per_minute") ? "minute" : "second");
  return (
    <>
      <Card title="Target" padded>
        {isNew && (
          <div class="fields">
            <Input {...form} path="name" label="Name" hint="Letters, digits, dots, dashes and underscores." required />
            <SelectField
              label="Kind"
              options={kinds}
              value={kind}
              onValue={(next) => onDraft({ ...draft, [kind]: undefined, [next]: isSigned(next) ? signedWebhook : {} })}
            />
          </div>
        )}
        {targetFields
          .filter(({ path }) => path.startsWith(`${kind}.`))
          .map((field) => (
            <Input key={field.path} {...form} required {...field} />
          ))}
        {kind === "http" && (
          <SelectField
            label="Format"
            hint="A chat service gets a text about the event."
            options={{ "": "The payload as it is", ...chatNames }}
            value={String(valueAt(draft, "http.format") ?? "")}
            onValue={(format) => onDraft(withValue(draft, "http.format", format))}
          />
        )}
        {kind === "sqs" && <SecretAccessKey {...form} />}
        {isSigned(kind) && <Signing key={kind} kind={kind} {...form} />}
      </Card>
      <Card title="Delivery" padded>
        <div class="fields">
          {kind !== "stream" && <Input {...form} path={`${kind}.timeout`} label="Timeout" placeholder="15s" />}
          <Input {...form} path="retry.max_attempts" label="Attempts" placeholder="12, over about 2 days" />
          <Input {...form} path="lane.max_in_flight" label="Requests in flight" placeholder="32" />
          <Input {...form} path={`lane.rate_per_${unit}`} label={`Requests per ${unit}`} placeholder="No limit" />
        </div>
        {isDraft(draft.subscribe) && kind !== "stream" && (
          <Input
            {...form}
            path="subscribe.opt_in"
            label="Versions of event types"
            hint="Separate them with commas. Of any other type, it gets the version that its filter names, or else the default."
            list
          />
        )}
        <Uncertainty {...form} />
      </Card>
    </>
  );
}

/** An empty field keeps the stored secret, unless the access key is gone. */
function SecretAccessKey({ draft, onDraft }: Props) {
  const path = "sqs.secret_access_key";
  const [stored] = useState(valueAt(draft, path));
  const [typed, setTyped] = useState("");
  const hasKey = Boolean(valueAt(draft, "sqs.access_key_id"));
  useLayoutEffect(() => {
    const secret = typed ? { value: typed } : stored;
    onDraft(withValue(draft, path, hasKey ? secret : undefined));
  }, [typed, hasKey]);
  if (!hasKey) return null;
  return (
    <TextField
      label="Secret access key"
      type="password"
      placeholder={stored ? "Unchanged" : undefined}
      required={!stored}
      value={typed}
      onValue={setTyped}
    />
  );
}

/** A new secret replaces those of every kind of signature that the destination has, and ends a rotation. */
function Signing({ kind, ...form }: Props & { kind: string }) {
  const path = `${kind}.signing`;
  const [generates] = useState(Boolean(valueAt(form.draft, `${path}.standard_webhooks.secret.generate`)));
  const [before] = useState(generates ? undefined : valueAt(form.draft, path));
  const [mode, setMode] = useState(generates ? "generate" : before ? "keep" : "none");
  const stored = isDraft(before) ? before : {};
  const present = ["standard_webhooks", "hmac"].filter((scheme) => stored[scheme]);
  const schemes = present.length ? present : ["standard_webhooks"];
  const secretPath = `${path}.${schemes[0]}.secret`;
  function setSecret(secret: unknown) {
    const replaced = { secret, previous_secret: undefined, previous_secret_expires_at: undefined };
    const signing = Object.fromEntries(schemes.map((scheme) => [scheme, { ...(stored[scheme] ?? {}), ...replaced }]));
    form.onDraft(withValue(form.draft, path, { ...stored, ...signing }));
  }
  function choose(next: string) {
    setMode(next);
    if (next === "none") form.onDraft(withValue(form.draft, path, undefined));
    else if (next === "keep") form.onDraft(withValue(form.draft, path, before));
    else setSecret(next === "generate" ? { generate: true } : {});
  }
  const secretForm = { draft: form.draft, onDraft: (draft: Draft) => setSecret(valueAt(draft, secretPath)) };
  const options = {
    ...(isDraft(before) && { keep: "Keep the current secret" }),
    // The profile would go on signing with the current secret.
    ...(!(before && form.draft.profile === "customer") && { none: "Do not sign" }),
    // The server generates none for a destination that has an encrypted secret.
    ...(!present.some((scheme) => valueAt(stored, `${scheme}.secret.encrypted`)) && { generate: "Generate a secret" }),
    value: "Enter a secret",
    env: "Use an environment variable",
  };
  const formats = schemes.map((scheme) => (scheme === "hmac" ? "with an HMAC" : "as Standard Webhooks")).join(" and ");
  const hint =
    before && mode !== "keep" ? "The current secret stops signing at once." : `Requests are signed ${formats}.`;
  return (
    <div class="fields">
      <SelectField label="Signing" hint={hint} options={options} value={mode} onValue={choose} />
      {mode === "value" && (
        <Input
          {...secretForm}
          path={`${secretPath}.value`}
          label="Secret"
          type="password"
          placeholder={schemes[0] === "hmac" ? undefined : "whsec_…"}
          hint="It is stored encrypted and not shown again."
          required
        />
      )}
      {mode === "env" && (
        <Input
          {...secretForm}
          path={`${secretPath}.env`}
          label="Variable"
          hint="It must be set on every node."
          required
        />
      )}
    </div>
  );
}

const uncertaintyModes = {
  hold: "Hold it for a decision",
  dedup: "Send again; the receiver ignores repeats",
  duplicates: "Send again and accept duplicates",
};

function Uncertainty(form: Props) {
  const { draft, onDraft } = form;
  const [before] = useState(isDraft(draft.uncertainty) ? draft.uncertainty : undefined);
  const retryMode = before?.accept_duplicates ? "duplicates" : "dedup";
  const stored = String(before?.on_uncertain ?? "hold");
  // A mode of a later release is offered under its own name, so that the form does not pass it off as another.
  const later = /^(retry|hold|.*UNSPECIFIED)$/.test(stored) ? undefined : { [stored]: words(stored) };
  const initial = later ? stored : stored === "retry" ? retryMode : "hold";
  const [mode, setMode] = useState(before ? initial : "");
  function choose(next: string) {
    setMode(next);
    const retry = {
      ...before,
      on_uncertain: "retry",
      accept_duplicates: next === "duplicates",
      receiver_dedup_window: undefined,
    };
    const policies: Draft = {
      hold: { on_uncertain: "hold", probe: before?.probe },
      dedup: { ...retry, max_retries: before?.max_retries || 3 },
      duplicates: { ...retry, max_retries: undefined },
    };
    onDraft({ ...draft, uncertainty: (next === initial && before) || policies[next] });
  }
  return (
    <div class="fields">
      <SelectField
        label="If the outcome is unknown"
        options={before ? { ...later, ...uncertaintyModes } : { "": "The default for this kind", ...uncertaintyModes }}
        value={mode}
        onValue={choose}
      />
      {mode === "dedup" && (
        <Input
          {...form}
          path="uncertainty.receiver_dedup_window"
          label="Repeats are ignored for"
          placeholder="3600s"
          required
        />
      )}
      {(mode === "dedup" || mode === "duplicates") && (
        <Input {...form} path="uncertainty.max_retries" label="Resends" hint="Fewer than the attempts." />
      )}
    </div>
  );
}
