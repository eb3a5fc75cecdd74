import type { ComponentChildren } from "preact";
import { hasStatus } from "../api/client";
import { partFailures, type Query, refreshAll } from "../api/query";
import { plural } from "../lib/format";
import { useStore } from "../lib/store";
import type { Tone } from "./Badge";
import { Button } from "./controls";
import { Icon, type IconName } from "./Icon";
import { prose } from "./values";

export function Notice({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      {children}
    </div>
  );
}

export const warningNotices = (warnings: string[], show: (warning: string) => ComponentChildren = prose) =>
  warnings.map((warning) => (
    <Notice key={warning} tone="warn">
      {show(warning)}
    </Notice>
  ));

export function Empty({ icon, title, children }: { icon: IconName; title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <Icon name={icon} />
      <h2>{title}</h2>
      <div class="muted">{children}</div>
    </div>
  );
}

export function Failure({ error, retry }: { error: Error; retry: () => void }) {
  const message = <p role="alert">{prose(error.message)}</p>;
  if (hasStatus(error, 404))
    return (
      <Empty icon="search" title="Not found">
        {message}
      </Empty>
    );
  if (hasStatus(error, 403))
    return (
      <Empty icon="warning" title="You cannot see this">
        {message}
      </Empty>
    );
  return (
    <Empty icon="warning" title="This could not be loaded">
      {message}
      <Button onClick={retry}>Try again</Button>
    </Empty>
  );
}

/** Reports the failures of usePart. */
export function MissingParts() {
  const [failure] = useStore(partFailures);
  if (!failure) return null;
  return (
    <Notice tone="warn">
      <div class="spread">
        <span>A part of this page could not be loaded. {prose(failure.message)}</span>
        <Button onClick={refreshAll}>Try again</Button>
      </div>
    </Notice>
  );
}

/** Says that an answer is partial. `count` is the number of shards or partitions that it lacks. */
export function LeftOut({ count, noun }: { count: number; noun: string }) {
  return count > 0 ? <Notice tone="warn">This leaves out {plural(count, noun)} that cannot be read.</Notice> : null;
}

/** Shows a query's data, or that it is loading, has failed or is out of date. */
export function Loaded<T>({
  query: { data, error, searched },
  children,
}: {
  query: Query<T>;
  children: (data: T) => ComponentChildren;
}) {
  if (error && (!data || hasStatus(error, 403, 404))) return <Failure error={error} retry={refreshAll} />;
  if (!data)
    return (
      <div class="loading" role="status" aria-label="Loading">
        <i />
        <i />
        <i />
      </div>
    );
  return (
    <>
      {error && <Notice tone="warn">This may be out of date. {prose(error.message)}</Notice>}
      {children(data)}
      {searched && (
        <p class="padded muted">
          These results do not refresh by themselves. <Button onClick={refreshAll}>Refresh</Button>
        </p>
      )}
    </>
  );
}
