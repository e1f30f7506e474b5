// The keyboard search over all kinds and objects.

import { Search as SearchIcon } from "lucide-preact";
import type { JSX } from "preact";
import { useCallback, useEffect, useState } from "preact/hooks";
import { useLocation } from "preact-iso/router";
import { findKind, kinds, pluralTitle } from "../api/kinds";
import type { Reference } from "../api/objects";
import { call } from "../api/operations";
import { useLoad, useThrottled } from "../api/remote";
import { Dialog } from "../components/dialogs";
import { Alert } from "../components/states";
import { printable } from "../lib/format";
import { objectUrl, useParameter, viewUrl } from "../lib/urls";

/** Among names of one length, these come first, the last one before the others. */
const PREFERRED = ["pods", "services", "nodes", "daemonsets.apps", "statefulsets.apps", "deployments.apps"];

interface Result {
  name: string;
  detail: string;
  url: string;
}

function results(text: string, objects: Reference[]): Result[] {
  const matchingKinds = kinds
    .get()
    .filter((kind) => kind.shortNames.includes(text) || (text.length > 2 && kind.plural.startsWith(text)));
  // The objects may still be those of an earlier text.
  const current = objects.filter(({ name }) => name.toLowerCase().includes(text.slice(text.indexOf("/") + 1)));
  current.sort(
    (a, b) => a.name.length - b.name.length || PREFERRED.indexOf(b.resource) - PREFERRED.indexOf(a.resource),
  );
  return [
    ...matchingKinds.map((kind) => ({
      name: pluralTitle(kind),
      detail: `All ${kind.resource}`,
      url: viewUrl(`/resources/${kind.resource}`),
    })),
    ...current.map((object) => ({
      name: printable(object.name),
      detail: [findKind(object.resource)?.kind ?? object.resource, object.namespace].filter(Boolean).join(" in "),
      url: objectUrl(object),
    })),
  ];
}

function SearchDialog({ onClose }: { onClose: () => void }): JSX.Element {
  const { route } = useLocation();
  const [namespace] = useParameter("namespace");
  const [typed, setTyped] = useState("");
  const [active, setActive] = useState(0);
  const wanted = typed.trim().toLowerCase();
  const text = useThrottled(wanted, 300);
  const { data, error } = useLoad(
    useCallback(
      async (signal: AbortSignal) =>
        text ? { text, ...(await call("search", { text, namespace }, signal)) } : undefined,
      [text, namespace],
    ),
  );
  const found = results(wanted, data?.matches ?? []);
  useEffect(() => {
    document.getElementById(`result-${active}`)?.scrollIntoView({ block: "nearest" });
  }, [active]);

  function onKeyDown(event: KeyboardEvent): void {
    const chosen = found[active];
    if (event.key === "ArrowDown") setActive(active + 1 < found.length ? active + 1 : 0);
    else if (event.key === "ArrowUp") setActive(Math.max(active - 1, 0));
    else if (event.key === "Enter" && chosen) {
      route(chosen.url);
      onClose();
    } else return;
    event.preventDefault();
  }

  const progress =
    data?.text !== wanted ? "Searching…" : found.length > 0 ? "↑ ↓ select, Enter opens" : "Nothing has this name.";
  return (
    <Dialog title="Search" onClose={onClose}>
      <input
        role="combobox"
        aria-label="Name"
        placeholder="A kind, a part of a name, or namespace/name"
        aria-controls="results"
        aria-expanded={found.length > 0}
        aria-activedescendant={found[active] && `result-${active}`}
        maxLength={320}
        value={typed}
        onKeyDown={onKeyDown}
        onInput={(event) => {
          setTyped(event.currentTarget.value);
          setActive(0);
        }}
      />
      <div id="results" class="results" role="listbox" aria-label="Results" hidden={found.length === 0}>
        {found.map(({ name, detail, url }, index) => (
          <a
            key={url}
            id={`result-${index}`}
            class="spread"
            role="option"
            aria-selected={index === active}
            href={url}
            onClick={onClose}
          >
            {name} <span class="muted">{detail}</span>
          </a>
        ))}
      </div>
      <Alert message={data?.failed.length ? `Not searched: ${data.failed.slice(0, 5).join(", ")}` : error?.message} />
      <div class="spread">
        <span class="muted" role="status">
          {wanted && progress}
        </span>
        <button onClick={onClose}>Close</button>
      </div>
    </Dialog>
  );
}

export function Search(): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => {
    function onKeyDown(event: KeyboardEvent): void {
      const isTyping = event.target instanceof Element && event.target.closest("input, textarea, [contenteditable]");
      const isShortcut = event.ctrlKey || event.metaKey ? event.key === "k" : event.key === "/" && !isTyping;
      if (!isShortcut || event.defaultPrevented) return;
      event.preventDefault();
      setOpen(true);
    }
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);
  return (
    <>
      <button class="search" onClick={() => setOpen(true)}>
        <SearchIcon />
        Search
        <kbd class="push" aria-hidden>
          /
        </kbd>
      </button>
      {isOpen && <SearchDialog onClose={() => setOpen(false)} />}
    </>
  );
}
