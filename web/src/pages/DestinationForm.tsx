import { useRef, useState } from "preact/hooks";
import { RotateDialog, SecretDialog } from "../actions/Secret";
import { ApiError, api, asError, get, hasStatus, isUnanswered, request } from "../api/client";
import { newId } from "../api/operations";
import { useQuery } from "../api/query";
import type { ApplyDestinationResponse, Destination } from "../api/schema";
import { changedPaths, type Draft, isDraft, mergePatch, setPaths } from "../lib/draft";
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
async function update(original: Destination, draft: Draft, if_version: number) {
  const { name } = original;
  const url = api(["destinations", name], { if_version });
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

/** A repeat with the same ID succeeds if its first try has generated a secret, and returns that secret again. */
async function create(name: string, draft: Draft, request_id: string, unanswered: boolean) {
  const url = api(["destinations", name], { if_version: "0", request_id });
  return request<ApplyDestinationResponse>("PUT", url, { ...draft, name }).catch((error) => {
    if (!hasStatus(error, 412)) throw error;
    const doubt = unanswered ? " Your earlier try may have created it, so look at its settings." : "";
    throw new Error(`A destination named ${name} already exists.${doubt}`);
  });
}

function conflict(seen: Destination, current: Destination, unanswered: boolean) {
  const paths = changedPaths(definitionOf(seen), definitionOf(current));
  return new Error(
    `This destination has changed since you opened it, last by "${current.created_by}"` +
      `${paths.length ? `: "${paths.join(", ")}"` : ""}. ${unanswered ? "That may include your earlier try. " : ""}` +
      "Save again to make your changes on top of that.",
  );
}

function Editor({ original }: { original?: Destination }) {
  const [draft, setDraft] = useState<Draft>(original ? definitionOf(original) : { name: "", http: signedWebhook });
  const [json, setJson] = useState<string>();
  const [syntaxError, setSyntaxError] = useState("");
  const [requestId] = useState(newId);
  // The newest version that the user knows of.
  const seen = useRef(original);
  // A save has got no definite answer.
  const unanswered = useRef(false);

  async function store(name: string, definition: Draft) {
    const known = seen.current;
    if (!original || !known) return create(name, definition, requestId, unanswered.current);
    return update(original, definition, known.version).catch(async (error) => {
      if (!hasStatus(error, 412)) throw error;
      seen.current = await get<Destination>(api(["destinations", name]));
      throw conflict(known, seen.current, unanswered.current);
    });
  }

  async function save(definition: Draft) {
    const name = original?.name ?? String(definition.name ?? "").trim();
    if (!name) throw new Error("The destination needs a name.");
    const saved = await store(name, definition).catch((error) => {
      unanswered.current ||= isUnanswered(error);
      throw error;
    });
    navigate(link(["destinations", name]));
    const generates = JSON.stringify(definition).includes('"generate":true');
    if (generates && !saved.generated_secret && unanswered.current) openDialog(<LostSecret name={name} />);
    else if (saved.warnings.length || saved.generated_secret) openLastingDialog(<Saved saved={saved} />);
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

/** An update's generated secret is only in its response, so only a rotation can give the user one now. */
function LostSecret({ name }: { name: string }) {
  return (
    <RotateDialog destination={name} reason="The response with the generated secret was lost">
      <Notice tone="warn">Your earlier try was saved, but its secret did not arrive. Rotate to get a new one.</Notice>
    </RotateDialog>
  );
}
