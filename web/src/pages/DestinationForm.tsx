import { useRef, useState } from "preact/hooks";
import { RotateDialog, SecretDialog } from "../actions/Secret";
import { ApiError, api, asError, find, get, request } from "../api/client";
import { useQuery } from "../api/query";
import type { ApplyDestinationResponse, Destination } from "../api/schema";
import { type Draft, isDraft, mergePatch, setPaths } from "../lib/draft";
import { link, navigate } from "../lib/router";
import { Button, CodeField } from "../ui/controls";
import { openDialog, openLastingDialog } from "../ui/Dialog";
import { Form } from "../ui/Form";
import { Card, PageHeader } from "../ui/layout";
import { Loaded, Notice, warningNotices } from "../ui/states";
import { DestinationFields, signedWebhook } from "./DestinationFields";

export const NewDestinationPage = () => <Editor />;

export function EditDestinationPage({ name }: { name: string }) {
  return (
    <Loaded query={useQuery<Destination>(api(["destinations", name]), { live: false })}>
      {(original) => <Editor original={original} />}
    </Loaded>
  );
}

function definitionOf({
  version,
  created_at,
  created_by,
  namespace,
  namespace_creation_id,
  target_description,
  retry_span,
  retry_pace,
  verification,
  rotation_reason,
  set_by_profile,
  set_by_platform,
  set_by_default,
  external_id,
  first_applied_at,
  switched_off,
  ...definition
}: Destination): Draft {
  return definition;
}

function parse(json: string) {
  const draft: unknown = JSON.parse(json);
  if (!isDraft(draft)) throw new Error("The definition must be a JSON object.");
  return draft;
}

/** An edit sends only what has changed, because a whole definition cannot remove fields such as the labels. */
async function store(name: string, draft: Draft, original?: Destination) {
  const url = api(["destinations", name], { if_version: String(original?.version ?? 0) });
  if (!original) return request<ApplyDestinationResponse>("PUT", url, { ...draft, name });
  const before = definitionOf(original);
  const saved = await request<ApplyDestinationResponse>("PATCH", url, mergePatch(before, draft));
  const removed = setPaths(before).filter((path) => !setPaths(draft).includes(path));
  if (!removed.length) return saved;
  // A failure of this read must not cost the secret that the response may have.
  const after = await get<Destination>(api(["destinations", name], { version: saved.version })).catch(() => undefined);
  const expected = (path: string) => !saved.unchanged && after?.set_by_default.includes(path);
  const kept = setPaths(after ?? {}).filter((path) => removed.includes(path) && !expected(path));
  if (!kept.length) return saved;
  const why = `These settings cannot be removed, because the profile or a default sets them: ${kept.join(", ")}`;
  if (saved.unchanged) throw new ApiError(400, `Nothing was changed. ${why}`);
  return { ...saved, warnings: [why, ...saved.warnings] };
}

/** A generated secret is only in the response, so only a rotation can give the user one now. */
function finishLostSave({ name, profile }: Destination, definition: Draft, isNew: boolean) {
  navigate(link(["destinations", name]));
  if (!JSON.stringify(definition).includes('"generate":true') && !(isNew && profile === "customer")) return;
  openDialog(
    <RotateDialog destination={name} reason="The response with the generated secret was lost">
      <Notice tone="warn">Your earlier try was saved, but its secret did not arrive. Rotate to get a new one.</Notice>
    </RotateDialog>,
  );
}

function Editor({ original }: { original?: Destination }) {
  const [draft, setDraft] = useState<Draft>(original ? definitionOf(original) : { name: "", http: signedWebhook });
  const [json, setJson] = useState<string>();
  const [syntaxError, setSyntaxError] = useState("");
  // The name under which a save got no definite answer.
  const unanswered = useRef("");

  async function save(definition: Draft) {
    const name = original?.name ?? String(definition.name ?? "").trim();
    if (!name) throw new Error("The destination needs a name.");
    const current = await find<Destination>(api(["destinations", name]));
    if (current && current.version !== original?.version) {
      if (unanswered.current === name) return finishLostSave(current, definition, !original);
      throw new Error(
        original
          ? "This destination has changed since you opened it. Reload the page to edit the new version."
          : `A destination named ${name} already exists.`,
      );
    }
    const saved = await store(name, definition, original).catch((error) => {
      if (!(error instanceof ApiError && error.status < 500)) unanswered.current = name;
      throw error;
    });
    navigate(link(["destinations", name]));
    if (saved.warnings.length || saved.generated_secret) openLastingDialog(<Saved saved={saved} />);
  }

  function switchView() {
    if (json === undefined) return setJson(JSON.stringify(draft, null, 2));
    try {
      setDraft(parse(json));
      setJson(undefined);
      setSyntaxError("");
    } catch (error) {
      setSyntaxError(asError(error).message);
    }
  }

  return (
    <div class="stack narrow">
      <PageHeader
        title={original ? `Edit ${original.name}` : "New destination"}
        parent="destinations"
        about={
          original
            ? "Settings that are not shown stay as they are."
            : "Empty fields take their defaults. The JSON view accepts every setting."
        }
      >
        <Button onClick={switchView}>{json === undefined ? "Edit as JSON" : "Back to the form"}</Button>
      </PageHeader>
      {syntaxError && <Notice tone="bad">{syntaxError}</Notice>}
      <Form
        label={original ? "Save" : "Create"}
        submit={() => save(json === undefined ? draft : parse(json))}
        cancel={() => navigate(link(["destinations", original?.name ?? ""]))}
      >
        {json === undefined ? (
          <DestinationFields draft={draft} onDraft={setDraft} isNew={!original} />
        ) : (
          <Card padded>
            <CodeField label="Definition" rows={28} value={json} onValue={setJson} />
          </Card>
        )}
      </Form>
    </div>
  );
}

function Saved({ saved }: { saved: ApplyDestinationResponse }) {
  return (
    <SecretDialog title={`Saved ${saved.name}`} destination={saved.name} secret={saved.generated_secret}>
      {warningNotices(saved.warnings)}
    </SecretDialog>
  );
}
