import type { CatalogEventType, Subscribe } from "../api/schema";

/** The versions of one event type, oldest first. Most types have only one. */
export type Versions = [CatalogEventType, ...CatalogEventType[]];

export function byType(catalog: CatalogEventType[]): Versions[] {
  const successors = new Map(catalog.map((type) => [type.replaces, type]));
  function from(type: CatalogEventType): Versions {
    const next = successors.get(type.name);
    return next ? [type, ...from(next)] : [type];
  }
  return catalog.filter(({ replaces }) => !replaces).map(from);
}

/** Tells whether the provider no longer wants customers to choose a version. */
export const isOutdated = ({ deprecated, retired }: CatalogEventType) => deprecated || retired;

export const listedIn = (names: string[], versions: CatalogEventType[]) =>
  versions.findLast(({ name }) => names.includes(name));

const matches = (pattern: string, name: string) =>
  pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern;

export const selects = (patterns: string[], types: CatalogEventType[]) =>
  types.some(({ name }) => patterns.some((pattern) => matches(pattern, name)));

type Selection = Pick<Subscribe, "event_types" | "opt_in">;

/** The version that an endpoint asks for: the one in opt_in, or else the newest that its filter names. */
export const askedBy = ({ event_types, opt_in }: Selection, versions: CatalogEventType[]) =>
  listedIn(opt_in, versions) ?? listedIn(event_types, versions);

export function receivedBy(stored: Selection, versions: Versions) {
  const selected = !stored.event_types.length || selects(stored.event_types, versions);
  return selected ? (askedBy(stored, versions) ?? versions[0]) : undefined;
}

/** Tells whether a new endpoint that asks for nothing would get a version, by a catalog and the provider's defaults. */
export function isDefault({ name }: CatalogEventType, catalog: CatalogEventType[], defaults: string[]) {
  const versions = byType(catalog).find((one) => listedIn([name], one));
  return !versions || (listedIn(defaults, versions) ?? versions[0]).name === name;
}

export type Choice = ReturnType<typeof choose>;

/**
 * Decides which version of a type a form shows. `stored` is absent for a new endpoint, and `defaults` are the
 * provider's choices. `explicit` says that the server could take another version unless opt_in lists this one.
 */
export function choose(versions: Versions, form: Selection, stored: Selection | undefined, defaults: string[]) {
  const received = stored && receivedBy(stored, versions);
  const offered = versions.filter((version) => !isOutdated(version) || version === received);
  const byDefault = listedIn(defaults, versions) ?? versions[0];
  // A type is ticked under its oldest name, so that name says nothing of the version that the customer wants.
  const wished = listedIn(form.opt_in, versions) ?? listedIn(form.event_types, versions.slice(1));
  const preferred = wished ?? received ?? byDefault;
  const version = offered.includes(preferred) ? preferred : (offered.at(-1) ?? preferred);
  // While an endpoint asks for a version, the server does not show the default that it would have otherwise.
  const unasked = stored ? !askedBy(stored, versions) && versions[0] : byDefault;
  const explicit = versions.length > 1 && version !== (askedBy(form, versions) ?? unasked);
  return { versions, offered, version, explicit };
}

/** Puts one version of a type into a list, in place of its others. */
export const withVersion = (names: string[], versions: Versions, version: string) => [
  ...names.filter((name) => !listedIn([name], versions)),
  version,
];

/**
 * The lines of the list of event types: one for each type, under the name by which the filter selects it. A type whose
 * versions are all outdated is listed only for an endpoint that names it.
 */
export const linesOf = (choices: Choice[], ticked: string[], stored?: Subscribe) =>
  choices
    .filter(
      ({ versions }) => !versions.every(isOutdated) || listedIn([...ticked, ...(stored?.event_types ?? [])], versions),
    )
    .map(({ versions, version }) => ({
      ...version,
      name: (listedIn(ticked, versions) ?? versions[0]).name,
    }));
