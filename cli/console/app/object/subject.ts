// The object that a page is about, and what its kind supports.

import type { Kind } from "../api/kinds";
import type { ApiObject, Reference, Service, Workload } from "../api/objects";
import type { Row, Rows, Selection } from "../api/window";
import { fieldSelector, labelSelector } from "../lib/selectors";

export interface Subject {
  kind: Kind;
  target: Reference;
  rows: Rows;
  row: Row<ApiObject>;
}

export const WITH_ROLLOUT = ["deployments.apps", "statefulsets.apps", "daemonsets.apps"];
export const WORKLOADS = [...WITH_ROLLOUT, "replicasets.apps", "jobs.batch"];
export const SCALABLE = ["deployments.apps", "statefulsets.apps", "replicasets.apps", "replicationcontrollers"];
export const EXPLAINED = [
  ...WORKLOADS,
  "pods",
  "nodes",
  "services",
  "persistentvolumeclaims",
  "ingresses.networking.k8s.io",
];

/** The pods whose logs, shell and usage belong to the object. */
export function podsOf({ target: { resource, namespace, name }, row }: Subject): Selection | undefined {
  if (resource === "pods") return { resource, namespace, fieldSelector: fieldSelector({ "metadata.name": name }) };
  let selector = "";
  if (WORKLOADS.includes(resource)) selector = labelSelector((row.object as Workload).spec.selector ?? {});
  if (resource === "services") selector = labelSelector({ matchLabels: (row.object as Service).spec.selector });
  return selector ? { resource: "pods", namespace, labelSelector: selector } : undefined;
}
