// Lists what is broken. The master finds the objects that are not ready, and `xebec why` explains the first of each kind.

import type { JSX } from "preact";
import { useCallback, useEffect, useState, type Dispatch, type StateUpdater } from "preact/hooks";
import { send } from "../api/http";
import { findKind, objectPath } from "../api/kinds";
import type { ApiObject, Reference } from "../api/objects";
import type { Cluster, Finding } from "../api/operations";
import { useLoad, type Remote } from "../api/remote";
import { useWindow, type Rows, type View } from "../api/window";
import { Badge, Card } from "../components/basics";
import { clusterFindings, Explanation, useFinding } from "../components/findings";
import { Empty, Failure, Loading } from "../components/states";
import { count } from "../lib/format";
import { fieldSelector } from "../lib/selectors";
import { objectUrl, viewUrl } from "../lib/urls";

const EXPLAINED_PER_KIND = 5;
const SLICES = "endpointslices.discovery.k8s.io";
/** These are pending for as long as no pod needs them, or while a pod that is listed itself starts. */
const MAY_BE_IDLE = ["services", "persistentvolumeclaims"];

interface ProblemsProps {
  namespace: string;
  cluster: Remote<Cluster>;
  nodes: Remote<Rows>;
}
interface Suspect {
  target: Reference;
  metadata: ApiObject["metadata"];
  isRestarting: boolean;
}
interface Source extends Remote<Rows<ApiObject>> {
  resource: string;
  plural: string;
  isRestarting: boolean;
}

/** By default leaves out what a workload controls, because the workload explains it. */
function useSource(resource: string, namespace: string, view: View = { unhealthy: true, standalone: true }): Source {
  const remote = useWindow<ApiObject>(
    { resource, namespace },
    { ...view, limit: EXPLAINED_PER_KIND, sortBy: "Age", includeObject: "Metadata" },
  );
  // An older master does not count `terminating`, and answers `restarting` with all pods.
  const data =
    view.restarting && remote.data && remote.data.terminating === undefined
      ? { ...remote.data, count: 0, rows: [] }
      : remote.data;
  return { ...remote, data, resource, plural: findKind(resource)?.plural ?? resource, isRestarting: !!view.restarting };
}

function suspects({ resource, data, isRestarting }: Source): Suspect[] {
  return (data?.rows ?? []).flatMap(({ namespace, object: { metadata } }) => {
    // An empty EndpointSlice stands for its Service.
    const name = resource === SLICES ? metadata.labels?.["kubernetes.io/service-name"] : metadata.name;
    return name
      ? {
          target: { resource: resource === SLICES ? "services" : resource, namespace, name },
          metadata,
          isRestarting,
        }
      : [];
  });
}

/** Whether the object is a Job whose CronJob has succeeded since. */
function useIsSuperseded(namespace: string, { ownerReferences, creationTimestamp }: Suspect["metadata"]): boolean {
  const name = ownerReferences?.find(({ kind }) => kind === "CronJob")?.name;
  const load = useCallback(async () => {
    if (!name) return undefined;
    const response = await send("GET", objectPath({ resource: "cronjobs.batch", namespace, name }));
    return ((await response.json()) as { status?: { lastSuccessfulTime?: string } }).status?.lastSuccessfulTime;
  }, [namespace, name]);
  return (useLoad(load, 15_000).data ?? "") > creationTimestamp;
}

function Problem({
  target,
  metadata,
  isRestarting,
  setCleared,
}: Suspect & { setCleared: Dispatch<StateUpdater<number>> }): JSX.Element | null {
  const { data, error } = useFinding(target, metadata.resourceVersion);
  const isSuperseded = useIsSuperseded(target.namespace, metadata);
  const finding: Finding | undefined = isRestarting && data?.state === "healthy" ? { ...data, state: "pending" } : data;
  const isIdle = finding?.state === "pending" && MAY_BE_IDLE.includes(target.resource);
  const isCleared = finding?.state === "healthy" || isIdle || isSuperseded || error?.code === 404;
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
        finding ?? {
          state: "pending",
          explanation: isRestarting ? "has restarted" : "is not ready",
          advice: error?.message ?? "Looking for the cause",
        }
      }
    >
      {target.namespace && <Badge tone="neutral">{target.namespace}</Badge>}
    </Explanation>
  );
}

/** Says that nothing is broken only once every source has answered, and names those that the user may not read. */
function NoProblems({ namespace, cluster, nodes, sources }: ProblemsProps & { sources: Source[] }): JSX.Element {
  const chosen = useWindow(
    { resource: "namespaces", fieldSelector: fieldSelector({ "metadata.name": namespace }) },
    { limit: 0 },
  );
  const all = [...sources, { ...cluster, plural: "masters" }];
  const failure = all.find(({ error }) => error && error.code !== 403)?.error;
  if (failure) return <Failure error={failure} />;
  if ([...all, nodes, chosen].some(({ data, error }) => !data && !error)) return <Loading />;
  if (namespace && chosen.data?.count === 0) return <Empty title="This namespace does not exist" />;
  if (nodes.data?.count === 0)
    return (
      <Explanation
        finding={{ state: "pending", explanation: "No pod can run: the cluster has no nodes", advice: "" }}
      />
    );
  if (sources.every(({ error }) => error))
    return (
      <Empty title="Choose a namespace">
        You are not allowed to list and watch workloads in {namespace || "all namespaces"}. Enter one of your namespaces
        at the top.
      </Empty>
    );
  const hidden = [...new Set(all.filter(({ error }) => error).map(({ plural }) => plural))];
  const advice =
    hidden.length > 0
      ? `You are not allowed to check ${hidden.join(", ")}`
      : "Masters, nodes, workloads and volume claims are ready";
  return <Explanation finding={{ state: "healthy", explanation: "No problems found", advice }} />;
}

export function Problems({ namespace, cluster, nodes }: ProblemsProps): JSX.Element {
  const workloads = [
    useSource("deployments.apps", namespace),
    useSource("statefulsets.apps", namespace),
    useSource("daemonsets.apps", namespace),
    useSource("replicasets.apps", namespace),
    // A CronJob does not explain its Jobs.
    useSource("jobs.batch", namespace, { unhealthy: true }),
  ];
  const sources = [
    useSource("nodes", namespace),
    ...workloads,
    useSource("pods", namespace, { unhealthy: true, standalone: workloads.every(({ error }) => error?.code !== 403) }),
    useSource("pods", namespace, { restarting: true }),
    useSource("persistentvolumeclaims", namespace),
    useSource(SLICES, namespace),
    useSource("ingresses.networking.k8s.io", namespace),
  ];
  const [cleared, setCleared] = useState(0);
  const ofCluster = cluster.data ? clusterFindings(cluster.data) : [];
  const unique = new Map(sources.flatMap(suspects).map((suspect) => [JSON.stringify(suspect.target), suspect]));
  const more = sources.flatMap(({ resource, plural, data, isRestarting }) => {
    if (!data || data.count <= EXPLAINED_PER_KIND) return [];
    const href = viewUrl(`/resources/${resource}`, isRestarting ? { sort: "-Restarts" } : { unhealthy: true });
    return (
      <a key={href} href={href}>
        {count(data.count - EXPLAINED_PER_KIND)} more {isRestarting ? "restarting" : "not ready"} among {plural}
      </a>
    );
  });
  return (
    <Card title="Problems">
      {ofCluster.map((finding) => (
        <Explanation key={finding.explanation} finding={finding} />
      ))}
      {[...unique].map(([key, suspect]) => (
        <Problem key={key} {...suspect} setCleared={setCleared} />
      ))}
      {more}
      {ofCluster.length + unique.size + more.length === cleared && (
        <NoProblems namespace={namespace} sources={sources} cluster={cluster} nodes={nodes} />
      )}
    </Card>
  );
}
