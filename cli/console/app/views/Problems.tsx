// Lists what is broken. The master finds the objects that are not ready, and `xebec why` explains the first of each kind.

import type { JSX } from "preact";
import { useEffect, useState, type Dispatch, type StateUpdater } from "preact/hooks";
import { findKind } from "../api/kinds";
import type { ApiObject, Reference } from "../api/objects";
import type { Cluster } from "../api/operations";
import type { Remote } from "../api/remote";
import { useWindow, type Rows } from "../api/window";
import { Badge, Card } from "../components/basics";
import { clusterFindings, Explanation, useFinding } from "../components/findings";
import { Empty, Failure, Loading } from "../components/states";
import { count } from "../lib/format";
import { objectUrl, viewUrl } from "../lib/urls";

const EXPLAINED_PER_KIND = 5;
const SLICES = "endpointslices.discovery.k8s.io";

interface Suspect {
  target: Reference;
  version: string;
}
interface Source extends Remote<Rows<ApiObject>> {
  resource: string;
  plural: string;
}

function useSource(resource: string, namespace: string): Source {
  // A workload explains its own pods, but a CronJob does not explain its Jobs.
  const standalone = resource !== "jobs.batch";
  const remote = useWindow<ApiObject>(
    { resource, namespace },
    { unhealthy: true, standalone, limit: EXPLAINED_PER_KIND, sortBy: "Age", includeObject: "Metadata" },
  );
  return { ...remote, resource, plural: findKind(resource)?.plural ?? resource };
}

function suspects({ resource, data }: Source): Suspect[] {
  return (data?.rows ?? []).flatMap(({ namespace, object: { metadata } }) => {
    // An empty EndpointSlice stands for its Service.
    const name = resource === SLICES ? metadata.labels?.["kubernetes.io/service-name"] : metadata.name;
    return name
      ? {
          target: { resource: resource === SLICES ? "services" : resource, namespace, name },
          version: metadata.resourceVersion,
        }
      : [];
  });
}

function Problem({
  target,
  version,
  setCleared,
}: Suspect & { setCleared: Dispatch<StateUpdater<number>> }): JSX.Element | null {
  const { data, error } = useFinding(target, version);
  const isCleared = data?.state === "healthy" || error?.code === 404;
  useEffect(() => {
    if (!isCleared) return undefined;
    setCleared((cleared) => cleared + 1);
    return () => setCleared((cleared) => cleared - 1);
  }, [isCleared, setCleared]);
  if (isCleared) return null;
  const subject = (
    <a href={objectUrl(target)}>
      {findKind(target.resource)?.kind} {target.name}
    </a>
  );
  return (
    <Explanation
      subject={subject}
      finding={
        data ?? { state: "pending", explanation: "is not ready", advice: error?.message ?? "Looking for the cause" }
      }
    >
      {target.namespace && <Badge tone="neutral">{target.namespace}</Badge>}
    </Explanation>
  );
}

/** Says that nothing is broken only once every source has answered, and names those that the user may not read. */
function NoProblems({ sources, cluster }: { sources: Source[]; cluster: Remote<Cluster> }): JSX.Element {
  const all = [...sources, { ...cluster, plural: "masters" }];
  const failure = all.find(({ error }) => error && error.code !== 403)?.error;
  if (failure) return <Failure error={failure} />;
  if (all.some(({ data, error }) => !data && !error)) return <Loading />;
  if (sources.every(({ error }) => error))
    return (
      <Empty title="Choose a namespace">
        You are not allowed to list workloads here. Enter one of your namespaces at the top.
      </Empty>
    );
  const hidden = all.filter(({ error }) => error).map(({ plural }) => plural);
  const advice =
    hidden.length > 0
      ? `You are not allowed to check ${hidden.join(", ")}`
      : "Masters, nodes, workloads and volume claims are ready";
  return <Explanation finding={{ state: "healthy", explanation: "No problems found", advice }} />;
}

export function Problems({ namespace, cluster }: { namespace: string; cluster: Remote<Cluster> }): JSX.Element {
  const sources = [
    useSource("nodes", namespace),
    useSource("deployments.apps", namespace),
    useSource("statefulsets.apps", namespace),
    useSource("daemonsets.apps", namespace),
    useSource("replicasets.apps", namespace),
    useSource("jobs.batch", namespace),
    useSource("pods", namespace),
    useSource("persistentvolumeclaims", namespace),
    useSource(SLICES, namespace),
    useSource("ingresses.networking.k8s.io", namespace),
  ];
  const [cleared, setCleared] = useState(0);
  const ofCluster = cluster.data ? clusterFindings(cluster.data) : [];
  const unique = new Map(sources.flatMap(suspects).map((suspect) => [JSON.stringify(suspect.target), suspect]));
  const more = sources.flatMap(({ resource, plural, data }) =>
    data && data.count > EXPLAINED_PER_KIND ? (
      <a key={resource} href={viewUrl(`/resources/${resource}`, { unhealthy: true })}>
        {count(data.count - EXPLAINED_PER_KIND)} more not ready among {plural}
      </a>
    ) : (
      []
    ),
  );
  return (
    <Card title="Problems">
      {ofCluster.map((finding) => (
        <Explanation key={finding.explanation} finding={finding} />
      ))}
      {[...unique].map(([key, suspect]) => (
        <Problem key={key} {...suspect} setCleared={setCleared} />
      ))}
      {more}
      {ofCluster.length + unique.size + more.length === cleared && <NoProblems sources={sources} cluster={cluster} />}
    </Card>
  );
}
