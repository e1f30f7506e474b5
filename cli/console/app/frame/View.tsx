// Chooses the view for a path.

import type { JSX } from "preact";
import { useErrorBoundary } from "preact/hooks";
import { ApiError } from "../api/http";
import { findKind } from "../api/kinds";
import { Page } from "../components/basics";
import { Empty, Failure } from "../components/states";
import { HistoryView } from "../history/Timeline";
import { NO_NAMESPACE } from "../lib/urls";
import { ObjectView } from "../object/ObjectView";
import { Home } from "../views/Home";
import { Masters } from "../views/Masters";
import { Nodes } from "../views/Nodes";
import { Applications, Catalogue, ResourceList } from "../views/resources";

function Route({ path }: { path: string }): JSX.Element {
  const [section, resource = "", namespace = "", name, tab = ""] = path.slice(1).split("/").map(decodeURIComponent);
  const kind = findKind(resource);
  if (section === "") return <Home />;
  if (section === "masters") return <Masters />;
  if (section === "history") return <HistoryView />;
  if (section === "applications") return <Applications resource={resource} />;
  if (section === "resources" && !resource) return <Catalogue />;
  if (section !== "resources" || !kind || (name ? kind.namespaced === (namespace === NO_NAMESPACE) : namespace)) {
    return (
      <Page title="Not found">
        <Empty title="There is no such page or kind" />
      </Page>
    );
  }
  if (name)
    return (
      <ObjectView kind={kind} target={{ resource, namespace: kind.namespaced ? namespace : "", name }} tab={tab} />
    );
  return resource === "nodes" ? <Nodes /> : <ResourceList kind={kind} />;
}

/** A view that fails leaves the navigation working. */
export function View({ path }: { path: string }): JSX.Element {
  const error: unknown = useErrorBoundary((thrown) => reportError(thrown))[0];
  return error ? <Failure error={ApiError.from(error)} /> : <Route path={path} />;
}
