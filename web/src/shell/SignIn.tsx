import { Fragment } from "preact";
import { useEffect, useState } from "preact/hooks";
import { api, apiKey, asError, hasReason, hasStatus, keyRefused, request } from "../api/client";
import { refreshAll, usePart, useQuery } from "../api/query";
import type { ListIssuersResponse } from "../api/schema";
import { useStore } from "../lib/store";
import { Button, TextField } from "../ui/controls";
import { afterLastingDialog, Dialog, DialogHost } from "../ui/Dialog";
import { Form } from "../ui/Form";
import { MissingParts, Notice } from "../ui/states";
import { prose } from "../ui/values";
import { Brand } from "./Sidebar";
import { resumeSso, signInInPopup, signOut, visitProvider } from "./sso";
import { interruption, revocationFailure } from "./tokens";

export function SignIn() {
  // It is undefined until it is known that the page stays.
  const [failure, setFailure] = useState<string>();
  useEffect(() => afterLastingDialog(() => void resumeSso(keyRefused.value).then(setFailure)), []);
  const unrevoked = useStore(revocationFailure);
  const issuers = useQuery<ListIssuersResponse>(api(["issuers"]), { live: false });
  const names = usePart(issuers)?.names ?? [];
  if (failure === undefined || !(issuers.data || issuers.error)) return <DialogHost />;
  const visit = (name: string, other_account = false) =>
    visitProvider(name, { other_account }).catch((error) => setFailure(asError(error).message));
  return (
    <main class="sign-in">
      <Brand />
      <div class="card padded">
        <h1>Sign in</h1>
        <MissingParts />
        {failure && <Notice tone="bad">{prose(failure)}</Notice>}
        {!failure && keyRefused.value && (
          <Notice tone="warn">
            You were signed out because your {hasReason(keyRefused.value, "CREDENTIAL_INVALID") ? "key" : "sign-in"} has
            expired or was revoked.
          </Notice>
        )}
        {unrevoked && (
          <Notice tone="warn">
            You are signed out here, but the identity provider could not be told. {prose(unrevoked.message)}
          </Notice>
        )}
        {names.map((name) => (
          <Fragment key={name}>
            <Button look="primary" onClick={() => visit(name)}>
              Continue with {name}
            </Button>
            <Button onClick={() => visit(name, true)}>Use another account{names.length > 1 && ` of ${name}`}</Button>
          </Fragment>
        ))}
        <KeyForm focused={!names.length} />
      </div>
    </main>
  );
}

/** Stands in for the console while the caller cannot be read, as when the identity provider is down. */
export function Stranded({ error }: { error: Error }) {
  return (
    <main class="sign-in">
      <Brand />
      <div class="card padded">
        <h1>This could not be loaded</h1>
        <Notice tone="bad">{prose(error.message)}</Notice>
        <div class="buttons">
          {apiKey.value && <Button onClick={signOut}>Sign out</Button>}
          <Button onClick={refreshAll}>Try again</Button>
        </div>
        <KeyForm focused={false} />
      </div>
    </main>
  );
}

/** Asks to sign in again, above a page that stays as it is. */
export function SignInAgain() {
  const state = useStore(interruption);
  if (!state || state.dismissed) return null;
  const dismiss = () => interruption.set({ ...state, dismissed: true });
  return (
    <Dialog title="Your sign-in has ended" close={dismiss}>
      <p>Sign in again in a new window. This page stays as it is.</p>
      <p class="muted">{prose(state.refusal.message)}</p>
      <div class="buttons">
        <Button onClick={dismiss}>Not now</Button>
        <Button look="primary" onClick={signInInPopup}>
          Sign in again
        </Button>
      </div>
    </Dialog>
  );
}

function KeyForm({ focused }: { focused: boolean }) {
  const [text, setText] = useState("");
  async function signIn() {
    const key = text.trim();
    const invalid = new Error("This key is not valid. It may have expired or been revoked.");
    if (!/^[!-~]+$/.test(key)) throw invalid;
    await request("GET", api(["caller"]), undefined, key).catch((error) => {
      // A refusal of the chosen namespace is explained after the sign-in.
      if (!hasStatus(error, 403, 404)) throw hasStatus(error, 401) ? invalid : error;
    });
    keyRefused.set(undefined);
    apiKey.set(key);
  }
  return (
    <Form label="Sign in" submit={signIn}>
      <TextField
        label="API key"
        type="password"
        hint="The key is kept in this tab only. Its roles decide what you can see and do."
        required
        focused={focused}
        value={text}
        onValue={setText}
      />
    </Form>
  );
}
