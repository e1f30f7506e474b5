// The list of kinds, and the tables of their objects.

import type { JSX } from "preact";
import { findKind, kinds, pluralTitle, type Kind } from "../api/kinds";
import { useWindow } from "../api/window";
import { Badge, Card, Page, SearchField, Tabs } from "../components/basics";
import { Empty } from "../components/states";
import { ResourceTable } from "../components/Table";
import { count } from "../lib/format";
import { useStore } from "../lib/store";
import { useParameter, viewUrl } from "../lib/urls";

const APPLICATIONS = [
  "deployments.apps",
  "statefulsets.apps",
  "daemonsets.apps",
  "jobs.batch",
  "cronjobs.batch",
] as const;

export function Catalogue(): JSX.Element {
  const [search, setSearch] = useParameter("search");
  const shown = useStore(kinds).filter((kind) =>
    [kind.resource, kind.kind, ...kind.shortNames].join(" ").toLowerCase().includes(search.trim().toLowerCase()),
  );
  shown.sort((a, b) => a.group.localeCompare(b.group) || a.plural.localeCompare(b.plural));
  return (
    <Page title="Resources" actions={<SearchField label="Filter kinds" value={search} onInput={setSearch} />}>
      {shown.length === 0 && <Empty title="No kind matches the filter" />}
      <div class="catalogue">
        {[...new Set(shown.map((kind) => kind.group))].map((group) => (
          <Card key={group} title={group || "core"}>
            <ul>
              {shown
                .filter((kind) => kind.group === group)
                .map((kind) => (
                  <li key={kind.resource}>
                    <a href={viewUrl(`/resources/${kind.resource}`)}>{pluralTitle(kind)}</a>
                  </li>
                ))}
            </ul>
          </Card>
        ))}
      </div>
    </Page>
  );
}

export function ResourceList({ kind }: { kind: Kind }): JSX.Element {
  const [namespace] = useParameter("namespace");
  return (
    <Page title={pluralTitle(kind)} context={kind.group}>
      <ResourceTable resource={kind.resource} namespace={namespace} />
    </Page>
  );
}

function KindCount({ kind, namespace }: { kind: Kind; namespace: string }): JSX.Element {
  const { data } = useWindow({ resource: kind.resource, namespace }, { limit: 0 });
  return (
    <>
      {pluralTitle(kind)} {data && <Badge tone={data.unhealthy > 0 ? "warning" : "neutral"}>{count(data.count)}</Badge>}
    </>
  );
}

export function Applications({ resource }: { resource: string }): JSX.Element {
  const [namespace] = useParameter("namespace");
  const current = APPLICATIONS.find((known) => known === resource) ?? APPLICATIONS[0];
  const tabs = APPLICATIONS.flatMap((known) => findKind(known) ?? []).map((kind) => ({
    label: <KindCount kind={kind} namespace={namespace} />,
    href: viewUrl(`/applications/${kind.resource}`),
    isCurrent: kind.resource === current,
  }));
  return (
    <Page title="Applications">
      <Tabs tabs={tabs} />
      <ResourceTable resource={current} namespace={namespace} />
    </Page>
  );
}
