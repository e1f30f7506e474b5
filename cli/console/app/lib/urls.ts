// The URLs of views. Whatever selects the content of a view is in its URL.

import { useLocation } from "preact-iso/router";
import type { Reference } from "../api/objects";

export type Parameters = Record<string, string | number | boolean | string[] | undefined>;

/** Stands for the namespace of a cluster-scoped object. */
export const NO_NAMESPACE = "-";

/** Leaves out what is empty or false. */
export function withQuery(path: string, parameters: Parameters): string {
  const query = new URLSearchParams();
  for (const [name, values] of Object.entries(parameters)) {
    for (const value of [values].flat()) if (value || value === 0) query.append(name, String(value));
  }
  return query.size > 0 ? `${path}?${query.toString()}` : path;
}

/** Keeps the selected namespace. */
export function viewUrl(path: string, parameters: Parameters = {}): string {
  return withQuery(path, { namespace: new URLSearchParams(location.search).get("namespace") ?? "", ...parameters });
}

export function objectUrl({ resource, namespace, name }: Reference, tab = ""): string {
  const segments = [resource, namespace || NO_NAMESPACE, name, tab].filter(Boolean);
  return viewUrl(`/resources/${segments.map(encodeURIComponent).join("/")}`);
}

export function useParameter(name: string): [string, (value: string) => void] {
  const { path, query, route } = useLocation();
  return [query[name] ?? "", (value) => route(withQuery(path, { ...query, [name]: value }), true)];
}
