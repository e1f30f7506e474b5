// The kinds that the cluster serves, and their API paths.

import { Store } from "../lib/store";
import type { Reference } from "./objects";

export interface Kind {
  resource: string;
  group: string;
  version: string;
  kind: string;
  plural: string;
  shortNames: string[];
  namespaced: boolean;
}

/** Loaded before any view is shown. */
export const kinds = new Store<Kind[]>([]);

export function findKind(resource: string): Kind | undefined {
  return kinds.get().find((kind) => kind.resource === resource);
}

/** Resolves an owner reference, or the object of an event. */
export function referenceTo(
  target: { apiVersion?: string; kind?: string; name?: string },
  namespace: string,
): Reference | undefined {
  const group = target.apiVersion?.split("/").at(-2) ?? "";
  const kind = kinds.get().find((known) => known.group === group && known.kind === target.kind);
  return kind && target.name
    ? { resource: kind.resource, namespace: kind.namespaced ? namespace : "", name: target.name }
    : undefined;
}

/** Such as "NetworkPolicies". */
export function pluralTitle({ kind, plural }: Kind): string {
  return plural.replace(/./g, (letter, index: number) =>
    kind[index]?.toLowerCase() === letter ? kind.charAt(index) : letter,
  );
}

export function collectionPath(resource: string, namespace: string): string {
  const kind = findKind(resource);
  if (!kind) throw new Error(`the cluster has no resource ${resource}`);
  const scope = kind.namespaced && namespace ? `/namespaces/${encodeURIComponent(namespace)}` : "";
  return `${kind.group ? `/apis/${kind.group}` : "/api"}/${kind.version}${scope}/${kind.plural}`;
}

export function objectPath({ resource, namespace, name }: Reference): string {
  return `${collectionPath(resource, namespace)}/${encodeURIComponent(name)}`;
}
