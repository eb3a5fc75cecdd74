import type { ComponentChildren } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { count, type Figure, words } from "../lib/format";
import { link } from "../lib/router";

type HeaderProps = {
  title: string;
  /** The section above this page, or a link and its text. */
  parent?: string | { href: string; text: string };
  badge?: ComponentChildren;
  about?: ComponentChildren;
  children?: ComponentChildren;
};

const productName = document.title;

export function PageHeader({ title, parent, badge, about, children }: HeaderProps) {
  const back = typeof parent === "string" ? { href: link([parent]), text: words(parent) } : parent;
  useLayoutEffect(() => {
    document.title = `${title} · ${productName}`;
    return () => {
      document.title = productName;
    };
  }, [title]);
  return (
    <header class="page-header spread">
      <div>
        {back && <a href={back.href}>‹ {back.text}</a>}
        <div class="inline">
          <h1>{title}</h1>
          {badge}
        </div>
        {about && <p class="muted">{about}</p>}
      </div>
      {children && <div class="inline">{children}</div>}
    </header>
  );
}

type CardProps = { title?: string; aside?: ComponentChildren; padded?: boolean; children: ComponentChildren };

export function Card({ title, aside, padded, children }: CardProps) {
  return (
    <section class="card">
      {title && (
        <header class="spread">
          <h2>{title}</h2>
          {aside}
        </header>
      )}
      {padded ? <div class="padded">{children}</div> : children}
    </section>
  );
}

/** Lists the values that are set under their labels. */
export function Facts({ of }: { of: Record<string, ComponentChildren> }) {
  const facts = Object.entries(of).filter(([, value]) => value || value === 0);
  return (
    <dl class="facts">
      {facts.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Stat({ label, value, note, href }: { label: string; value: Figure; note?: string; href?: string }) {
  const Tag = href ? "a" : "div";
  return (
    <Tag class="card stat" href={href}>
      <span class="muted">{label}</span>
      <strong>{count(value)}</strong>
      {note && <small>{note}</small>}
    </Tag>
  );
}
