import type { HttpTarget } from "../api/schema";
import { binderOf, CheckField, CodeField, TextField } from "../ui/controls";
import { Card } from "../ui/layout";
import { useOffer } from "./session";

export const authenticationValues = (http?: HttpTarget) => ({
  oauth2: Boolean(http?.oauth2),
  tokenUrl: http?.oauth2?.token_url ?? "",
  clientId: http?.oauth2?.client_id ?? "",
  clientSecret: "",
  scopes: http?.oauth2?.scopes.join(" ") ?? "",
  audience: http?.oauth2?.params.audience ?? "",
  certificate: Boolean(http?.tls?.client_cert),
  chain: "",
  key: "",
});

type Values = ReturnType<typeof authenticationValues>;

/** A secret without a value keeps the one that the server has. */
export const secretOf = (value: string) => (value.trim() ? { value } : {});

export function authenticationSettings(values: Values, stored?: HttpTarget) {
  // The form has no field for other parameters, which a program may have set.
  const { audience: _, ...params } = stored?.oauth2?.params ?? {};
  const audience = values.audience.trim();
  const oauth2 = {
    token_url: values.tokenUrl.trim(),
    client_id: values.clientId.trim(),
    client_secret: secretOf(values.clientSecret),
    scopes: values.scopes.split(/\s+/).filter(Boolean),
    params: audience ? { ...params, audience } : params,
  };
  const tls = { client_cert: secretOf(values.chain), client_key: secretOf(values.key) };
  return { ...(values.oauth2 && { oauth2 }), ...(values.certificate && { tls }) };
}

type Props = { values: Values; onValues: (values: Values) => void; stored?: HttpTarget };

/** What is set stays visible after the provider has stopped offering it, so that it can be removed. */
export function AuthenticationFields({ values, onValues, stored }: Props) {
  const showsOAuth2 = useOffer("oauth2") || Boolean(stored?.oauth2);
  const showsCertificate = useOffer("client_certificate") || Boolean(stored?.tls);
  if (!showsOAuth2 && !showsCertificate) return null;
  const bind = binderOf(values, (change) => onValues({ ...values, ...change }));
  const kept = stored?.tls ? "Leave both empty to keep the current ones." : "";
  return (
    <Card title="Authentication" padded>
      {showsOAuth2 && (
        <CheckField
          label="OAuth2"
          hint="Each request has a bearer token, which is fetched with the client credentials grant."
          {...bind("oauth2")}
        />
      )}
      {values.oauth2 && (
        <>
          <TextField label="Token URL" placeholder="https://example.com/oauth/token" required {...bind("tokenUrl")} />
          <div class="fields">
            <TextField label="Client ID" required {...bind("clientId")} />
            <TextField
              label="Client secret"
              type="password"
              placeholder={stored?.oauth2 && "Unchanged"}
              required={!stored?.oauth2}
              {...bind("clientSecret")}
            />
            <TextField label="Scopes" placeholder="Optional, separated by spaces" {...bind("scopes")} />
            <TextField label="Audience" placeholder="Optional" {...bind("audience")} />
          </div>
        </>
      )}
      {showsCertificate && (
        <CheckField
          label="Client certificate"
          hint="It is presented to your server when a connection is made (mutual TLS)."
          {...bind("certificate")}
        />
      )}
      {values.certificate && (
        <>
          <CodeField label="Certificate" hint="In PEM, followed by any intermediates." rows={4} {...bind("chain")} />
          <CodeField
            label="Private key"
            hint={`In PEM, without a passphrase. It is stored encrypted and not shown again. ${kept}`}
            rows={4}
            {...bind("key")}
          />
        </>
      )}
    </Card>
  );
}
