// The fields of API objects that the console reads.

export type Labels = Record<string, string>;

export interface Reference {
  /** Such as `pods` or `deployments.apps`. */
  resource: string;
  namespace: string;
  name: string;
}

export interface LabelSelector {
  matchLabels?: Labels;
  matchExpressions?: { key: string; operator: string; values?: string[] }[];
}

export interface ApiObject {
  metadata: {
    name: string;
    uid: string;
    resourceVersion: string;
    generation?: number;
    creationTimestamp: string;
    deletionTimestamp?: string;
    labels?: Labels;
    annotations?: Labels;
    ownerReferences?: { apiVersion: string; kind: string; name: string; uid: string }[];
  };
}

export interface Container {
  name: string;
  image: string;
}

export interface ContainerStatus {
  name: string;
  ready: boolean;
  restartCount: number;
  state?: { running?: object; waiting?: { reason?: string }; terminated?: { reason?: string; exitCode: number } };
  lastState?: { terminated?: object };
}

export interface Pod extends ApiObject {
  spec: { nodeName?: string; containers: Container[]; initContainers?: Container[] };
  status?: Partial<
    Record<"containerStatuses" | "initContainerStatuses" | "ephemeralContainerStatuses", ContainerStatus[]>
  >;
}

export interface PodTemplate {
  metadata?: { labels?: Labels };
  spec?: { containers?: Container[] };
}

type WorkloadCounts =
  | "observedGeneration"
  | "replicas"
  | "readyReplicas"
  | "updatedReplicas"
  | "desiredNumberScheduled"
  | "currentNumberScheduled"
  | "numberReady"
  | "updatedNumberScheduled";

export interface Workload extends ApiObject {
  spec: {
    replicas?: number;
    paused?: boolean;
    selector?: LabelSelector;
    template: PodTemplate;
    updateStrategy?: { rollingUpdate?: { partition?: number } };
  };
  status?: Partial<Record<WorkloadCounts, number>>;
}

export interface Service extends ApiObject {
  spec: { type: string; selector?: Labels; ports?: { port: number }[] };
}

interface Backend {
  service?: { name: string };
}

export interface Ingress extends ApiObject {
  spec: { defaultBackend?: Backend; rules?: { host?: string; http?: { paths: { backend: Backend }[] } }[] };
}

export interface ClusterNode extends ApiObject {
  spec?: { unschedulable?: boolean };
}

export interface ClusterEvent extends ApiObject {
  type?: string;
  involvedObject: { apiVersion?: string; kind?: string; namespace?: string; name?: string };
}

export function containerStatuses({ status = {} }: Pod): ContainerStatus[] {
  return [status.containerStatuses, status.initContainerStatuses, status.ephemeralContainerStatuses].flatMap(
    (list) => list ?? [],
  );
}
