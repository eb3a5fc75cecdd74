/** A JSON document that is edited by dotted paths, so that whatever a form does not show stays as it is. */
export type Draft = Record<string, unknown>;

export const isDraft = (value: unknown): value is Draft =>
  typeof value === "object" && value !== null && !Array.isArray(value);

export const valueAt = (draft: Draft, path: string) =>
  path.split(".").reduce<unknown>((value, name) => (isDraft(value) ? value[name] : undefined), draft);

export function withValue(draft: Draft, path: string, value: unknown): Draft {
  const [name = "", ...rest] = path.split(".");
  const child = draft[name];
  return { ...draft, [name]: rest.length ? withValue(isDraft(child) ? child : {}, rest.join("."), value) : value };
}

/** The JSON merge patch (RFC 7396) that turns one document into the other. */
export function mergePatch(before: Draft, after: Draft) {
  const patch: Draft = {};
  for (const name of Object.keys({ ...before, ...after })) {
    const [was, is] = [before[name], after[name]];
    if (isDraft(was) && isDraft(is)) {
      const part = mergePatch(was, is);
      if (Object.keys(part).length) patch[name] = part;
    } else if (JSON.stringify(was) !== JSON.stringify(is)) patch[name] = is ?? null;
  }
  return patch;
}

/** The paths of the values that are not empty. A secret counts as one value, whatever its source. */
export const setPaths = (draft: Draft, prefix = ""): string[] =>
  Object.entries(draft).flatMap(([name, value]) => {
    if (isDraft(value)) return setPaths(value, `${prefix}${name}.`);
    return String(value || "") ? (prefix + name).replace(/\.(encrypted|value|generate|env|file)$/, "") : [];
  });

/** The paths of the values that differ between two documents. */
export function changedPaths(before: Draft, after: Draft) {
  const pathsIn = (patch: Draft, prefix: string): string[] =>
    Object.entries(patch).flatMap(([name, value]) =>
      isDraft(value) ? pathsIn(value, `${prefix}${name}.`) : prefix + name,
    );
  return pathsIn(mergePatch(before, after), "");
}
