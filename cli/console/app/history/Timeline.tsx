// The history of the cluster, a namespace or one object, newest first.

import { Undo2 } from "lucide-preact";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Reference } from "../api/objects";
import { useCall, type HistoryEntry, type HistoryPage } from "../api/operations";
import { Badge, Card, Checkbox, Page, type Tone } from "../components/basics";
import { Empty, Loaded } from "../components/states";
import { printable } from "../lib/format";
import { useParameter } from "../lib/urls";
import { Differences } from "./Differences";
import { Undo } from "./Undo";

const REFRESH_MS = 5000;
const WRITES = ["created", "changed", "terminating", "deleted"];
const TONES: Partial<Record<string, Tone>> = {
  created: "good",
  returned: "good",
  terminating: "warning",
  deleted: "warning",
  crashed: "bad",
  evicted: "bad",
  lost: "bad",
};

interface Props {
  /** Empty parts match all. */
  object: Reference;
  routine: boolean;
}

export function hasHistory({ resource }: Reference): boolean {
  return !/^(events|events\.events\.k8s\.io|componentstatuses|\w+\.coordination\.k8s\.io)$/.test(resource);
}

function Entry({ entry, onUndo }: { entry: HistoryEntry; onUndo: (revision: number) => void }): JSX.Element {
  const { revision, time, action, namespace, summary } = entry;
  const isWrite = WRITES.includes(action);
  const author = [entry.impersonator, entry.user || "unknown user"].filter(Boolean).join(" as ");
  return (
    <li>
      <div class="grow">
        <p>
          <Badge tone={TONES[action] ?? "neutral"}>{action}</Badge> <strong>{printable(entry.object)}</strong>
          {namespace && ` in ${namespace}`}
          {!isWrite && printable(summary.slice(action.length))}
        </p>
        <p class="muted">
          <time dateTime={time}>{new Date(time).toLocaleString()}</time> · {printable(author)} · entry {revision}
        </p>
      </div>
      {isWrite && (
        <button onClick={() => onUndo(revision)}>
          <Undo2 />
          Undo
        </button>
      )}
      <Differences changes={entry.changes} />
    </li>
  );
}

function Entries({ page, onUndo }: { page: HistoryPage; onUndo: (revision: number) => void }): JSX.Element {
  const gaps = page.gaps.map(({ lastRevision, summary }) => ({ revision: lastRevision, gap: summary }));
  const items = [...page.entries, ...gaps].sort((a, b) => b.revision - a.revision);
  if (items.length === 0) return <Empty title="No changes are recorded" />;
  return (
    <ul class="list timeline">
      {items.map((item) =>
        "gap" in item ? (
          <li key={item.revision}>
            <p class="notice warning grow">{item.gap}</p>
          </li>
        ) : (
          <Entry key={item.revision} entry={item} onUndo={onUndo} />
        ),
      )}
    </ul>
  );
}

export function Timeline({ object, routine }: Props): JSX.Element {
  const [pages, setPages] = useState<number[]>([]);
  const [undone, setUndone] = useState<number>();
  const remote = useCall("history", { object, routine, through: pages.at(-1) ?? 0 }, REFRESH_MS, String(undone));
  const next = remote.data?.next;
  const paging = (
    <div class="row">
      {pages.length > 0 && <button onClick={() => setPages(pages.slice(0, -1))}>Newer</button>}
      {next && <button onClick={() => setPages([...new Set([...pages, next])])}>Older</button>}
    </div>
  );
  return (
    <Card title="Changes" actions={paging}>
      <Loaded remote={remote}>{(page) => <Entries page={page} onUndo={setUndone} />}</Loaded>
      {undone !== undefined && <Undo revision={undone} onClose={() => setUndone(undefined)} />}
    </Card>
  );
}

export function HistoryView(): JSX.Element {
  const [namespace] = useParameter("namespace");
  const [routine, setRoutine] = useParameter("routine");
  const toggle = (
    <Checkbox
      label="Include controllers and nodes"
      checked={routine !== ""}
      onChange={(isOn) => setRoutine(isOn ? "true" : "")}
    />
  );
  return (
    <Page title="History" actions={toggle}>
      <Timeline
        key={`${namespace}/${routine}`}
        object={{ resource: "", namespace, name: "" }}
        routine={routine !== ""}
      />
    </Page>
  );
}
