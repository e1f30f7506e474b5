// The page of one object, with the tabs that its kind and the user's permissions allow.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { pluralTitle, type Kind } from "../api/kinds";
import type { ApiObject, Reference } from "../api/objects";
import { useAllowed } from "../api/permissions";
import { useWindow } from "../api/window";
import { Page, Tabs } from "../components/basics";
import { Empty, Loaded } from "../components/states";
import { ResourceTable } from "../components/Table";
import { Editor } from "../editor/Editor";
import { hasHistory, Timeline } from "../history/Timeline";
import { fieldSelector } from "../lib/selectors";
import { objectUrl, viewUrl } from "../lib/urls";
import { Logs } from "../logs/Logs";
import { Shell } from "../shell/Shell";
import { Actions } from "./Actions";
import { Overview } from "./Overview";
import { podsOf, type Subject } from "./subject";

function Sections({ subject, tab }: { subject: Subject; tab: string }): JSX.Element {
  const { target } = subject;
  const pods = podsOf(subject);
  const isPod = target.resource === "pods";
  const mayExec = useAllowed("create", { ...target, resource: "pods", name: isPod ? target.name : "" }, "exec");
  // A shell keeps running behind the other tabs.
  const [hasShell, setHasShell] = useState(false);
  if (tab === "shell" && !hasShell) setHasShell(true);
  const sections = [
    { id: "", label: "Overview", content: <Overview {...subject} /> },
    { id: "pods", label: "Pods", content: pods && !isPod && <ResourceTable {...pods} /> },
    { id: "logs", label: "Logs", content: pods && <Logs pods={pods} /> },
    { id: "shell", label: "Shell", content: pods && (mayExec || hasShell) && <></> },
    { id: "history", label: "History", content: hasHistory(target) && <Timeline object={target} routine /> },
    { id: "yaml", label: "YAML", content: <Editor target={target} uid={subject.row.object.metadata.uid} /> },
  ].filter(({ content }) => content);
  return (
    <>
      <Tabs tabs={sections.map(({ id, label }) => ({ label, href: objectUrl(target, id), isCurrent: id === tab }))} />
      {sections.find(({ id }) => id === tab)?.content ?? <Empty title="This object has no such tab" />}
      {pods && hasShell && <Shell pods={pods} hidden={tab !== "shell"} />}
    </>
  );
}

export function ObjectView({ kind, target, tab }: { kind: Kind; target: Reference; tab: string }): JSX.Element {
  const { resource, namespace, name } = target;
  const remote = useWindow<ApiObject>(
    { resource, namespace, fieldSelector: fieldSelector({ "metadata.name": name }) },
    { includeObject: "Object" },
  );
  const row = remote.data?.rows[0];
  // The logs of a deleted pod, and an unsaved edit, stay on the screen.
  const [last, setLast] = useState(row);
  if (row && row !== last) setLast(row);
  const shown = row ?? (tab ? last : undefined);
  const context = (
    <>
      <a href={viewUrl(`/resources/${resource}`, namespace ? { namespace } : {})}>{pluralTitle(kind)}</a>
      {namespace && ` in ${namespace}`}
    </>
  );
  return (
    <Page
      title={name}
      context={context}
      actions={remote.data && row && <Actions kind={kind} target={target} rows={remote.data} row={row} />}
    >
      {remote.data && shown && !row && <p class="notice warning">This {kind.kind} was deleted.</p>}
      <Loaded remote={remote}>
        {(rows) =>
          shown ? (
            <Sections key={shown.object.metadata.uid} subject={{ kind, target, rows, row: shown }} tab={tab} />
          ) : (
            <>
              <Empty title={`This ${kind.kind} ${last ? "was deleted" : "does not exist"}`} />
              {hasHistory(target) && <Timeline object={target} routine />}
            </>
          )
        }
      </Loaded>
    </Page>
  );
}
