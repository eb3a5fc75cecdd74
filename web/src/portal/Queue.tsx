import { useContext } from "preact/hooks";
import type { SqsTarget } from "../api/schema";
import { binderOf, CheckField, SelectField, TextField } from "../ui/controls";
import { Card } from "../ui/layout";
import { Notice } from "../ui/states";
import { Copyable } from "../ui/values";
import { secretOf } from "./Authentication";
import { Link } from "./session";

/** A stored queue without a role or a key has the provider's credentials, which are not shown. */
function accessOf(stored: SqsTarget | undefined, offersRole: boolean) {
  if (!stored) return offersRole ? "role" : "key";
  if (stored.role_arn) return "role";
  return stored.access_key_id ? "key" : "provider";
}

export const queueValues = (stored: SqsTarget | undefined, offersRole: boolean) => ({
  access: accessOf(stored, offersRole),
  role: stored?.role_arn ?? "",
  keyId: stored?.access_key_id ?? "",
  secret: "",
  region: stored?.region ?? "",
  base64: stored?.encoding === "base64",
});

type Values = ReturnType<typeof queueValues>;

/** The URL of a queue at AWS names its region. */
const isAtAws = (url: string) =>
  /^(https:\/\/)?[^/]*\.(amazonaws\.(com|com\.cn|eu)|api\.aws|api\.amazonwebservices\.(com\.cn|eu))(\/|$)/.test(
    url.trim(),
  );

export const queueSettings = (url: string, { access, role, keyId, secret, region, base64 }: Values) => ({
  queue_url: url,
  region: isAtAws(url) ? "" : region.trim(),
  encoding: base64 ? "base64" : "",
  ...(access === "role" && { role_arn: role.trim() }),
  ...(access === "key" && { access_key_id: keyId.trim(), secret_access_key: secretOf(secret) }),
});

function TrustPolicy() {
  const { portal, external_id } = useContext(Link);
  const statement = {
    Effect: "Allow",
    Principal: { AWS: portal?.aws_principal },
    Action: "sts:AssumeRole",
    Condition: { StringEquals: { "sts:ExternalId": external_id } },
  };
  const policy = JSON.stringify({ Version: "2012-10-17", Statement: [statement] }, null, 2);
  return (
    <div class="field">
      <span>Trust policy</span>
      <div class="policy">
        <Copyable text={policy} />
      </div>
      <small>
        In IAM, create a role with this trust policy, and allow it sqs:SendMessage on the queue. Keep the condition: a
        role without it is refused.
      </small>
    </div>
  );
}

type Props = { url: string; values: Values; onValues: (values: Values) => void; stored?: SqsTarget };

export function QueueFields({ url, values, onValues, stored }: Props) {
  const { external_id } = useContext(Link);
  const { access, keyId } = values;
  const bind = binderOf(values, (change) => onValues({ ...values, ...change }));
  const keepsSecret = Boolean(keyId) && keyId === stored?.access_key_id;
  return (
    <Card title="Queue" padded>
      {access === "provider" && (
        <Notice tone="info">The provider has set the credentials, so the queue's URL cannot be changed.</Notice>
      )}
      {access !== "provider" && url.trim() && !isAtAws(url) && (
        <TextField label="Region" placeholder="eu-west-1" required {...bind("region")} />
      )}
      {access !== "provider" && (external_id || stored?.role_arn) && (
        <SelectField label="Access" options={{ role: "An IAM role", key: "An access key" }} {...bind("access")} />
      )}
      {access === "role" && external_id && <TrustPolicy />}
      {access === "role" && (
        <TextField label="Role ARN" placeholder="arn:aws:iam::123456789012:role/events" required {...bind("role")} />
      )}
      {access === "key" && (
        <div class="fields">
          <TextField label="Access key ID" hint="It needs only sqs:SendMessage." required {...bind("keyId")} />
          <TextField
            label="Secret access key"
            type="password"
            placeholder={keepsSecret ? "Unchanged" : undefined}
            hint="It is stored encrypted and not shown again."
            required={!keepsSecret}
            {...bind("secret")}
          />
        </div>
      )}
      <CheckField
        label="Encode in base64"
        hint="SQS takes only text. Choose this if events can be binary."
        {...bind("base64")}
      />
    </Card>
  );
}
