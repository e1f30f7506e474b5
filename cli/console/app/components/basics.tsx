// The elements that all views are made of.

import { Check, Copy } from "lucide-preact";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { printable } from "../lib/format";

export type Tone = "good" | "warning" | "bad" | "neutral";

interface Titled {
  title: string;
  actions?: ComponentChildren;
  children: ComponentChildren;
}

export function Page({ title, context, actions, children }: Titled & { context?: ComponentChildren }): JSX.Element {
  useEffect(() => {
    document.title = `${title} · Xebec`;
  }, [title]);
  return (
    <>
      <div class="spread">
        <div>
          {context && <p class="muted">{context}</p>}
          <h1>{printable(title)}</h1>
        </div>
        <div class="row">{actions}</div>
      </div>
      {children}
    </>
  );
}

export function Card({ title, actions, children }: Titled): JSX.Element {
  return (
    <section class="card stack" aria-label={title}>
      <div class="spread">
        <h2>{title}</h2>
        {actions}
      </div>
      {children}
    </section>
  );
}

export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }): JSX.Element {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Facts({ entries }: { entries: [string, ComponentChildren][] }): JSX.Element {
  return (
    <dl class="facts">
      {entries
        .filter(([, value]) => value)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

export function Tabs({
  tabs,
}: {
  tabs: { label: ComponentChildren; href: string; isCurrent: boolean }[];
}): JSX.Element {
  return (
    <nav class="tabs" aria-label="Sections">
      {tabs.map(({ label, href, isCurrent }) => (
        <a key={href} href={href} aria-current={isCurrent && "page"}>
          {label}
        </a>
      ))}
    </nav>
  );
}

export function Checkbox({
  label,
  checked,
  onChange,
}: {
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}): JSX.Element {
  return (
    <label class="checkbox">
      <input type="checkbox" checked={checked} onChange={(event) => onChange(event.currentTarget.checked)} />
      {label}
    </label>
  );
}

export function SearchField({
  label,
  value,
  onInput,
}: {
  label: string;
  value: string;
  onInput: (value: string) => void;
}): JSX.Element {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      maxLength={300}
      value={value}
      onInput={(event) => onInput(event.currentTarget.value)}
    />
  );
}

interface SelectProps {
  label: string;
  value: string;
  options: string[];
  /** The text of the option with the empty value. */
  all?: string;
  onChange: (value: string) => void;
}

export function Select({ label, value, options, all, onChange }: SelectProps): JSX.Element {
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value)}>
      {all && <option value="">{all}</option>}
      {[...new Set([...options, value])].filter(Boolean).map((option) => (
        <option key={option} value={option}>
          {option}
        </option>
      ))}
    </select>
  );
}

export function Command({ text }: { text: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false);
  return (
    <div class="command">
      <code>{text}</code>
      <button
        type="button"
        class="quiet"
        aria-label={isCopied ? "Copied" : "Copy"}
        onClick={() => void navigator.clipboard.writeText(text).then(() => setCopied(true))}
      >
        {isCopied ? <Check /> : <Copy />}
      </button>
    </div>
  );
}
