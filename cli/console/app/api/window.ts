// Subscribes to some rows of a collection, which the master filters, sorts and counts.

import { useEffect, useState } from "preact/hooks";
import { printable } from "../lib/format";
import { Store, useStore } from "../lib/store";
import { withQuery } from "../lib/urls";
import { ApiError, type Status } from "./http";
import { collectionPath } from "./kinds";
import { openStream } from "./live";
import { failed, isVisible, type Remote } from "./remote";

export const MAX_ROWS = 500;

export interface Totals {
  milliCpu: number;
  memory: number;
  pods: number;
}

export interface Row<T = unknown> {
  namespace: string;
  name: string;
  healthy: boolean;
  totals: Totals;
  cells: (string | number | boolean | null)[];
  /** As much as `includeObject` asks for. */
  object: T;
}

export interface Rows<T = unknown> {
  kind: "Window";
  columns: { name: string; priority: number; format: string; description: string }[];
  count: number;
  unhealthy: number;
  terminating?: number;
  totals: Totals;
  nodeTotals: Record<string, Totals>;
  offset: number;
  rows: Row<T>[];
}

export interface Selection {
  resource: string;
  namespace?: string;
  labelSelector?: string;
  fieldSelector?: string;
  ownerUid?: string;
}

export interface View {
  offset?: number;
  limit?: number;
  sortBy?: string;
  descending?: boolean;
  search?: string;
  unhealthy?: boolean;
  restarting?: boolean;
  standalone?: boolean;
  totalsOfNode?: string[];
  includeObject?: "Metadata" | "Object";
}

/** The errors of the subscriptions that cannot reach the cluster. */
export const outages = new Store<ApiError[]>([]);

/** Reopens the watch whenever it ends. Returns the function that stops it. */
function watch<T>(path: string, update: (change: (last: Remote<Rows<T>>) => Remote<Rows<T>>) => void): () => void {
  let timer: number | undefined;
  function onLine(line: string): void {
    const sent = JSON.parse(line) as Rows<T> | (Status & { kind: "Status" });
    update((last) => (sent.kind === "Window" ? { data: sent } : failed(last, new ApiError(sent))));
  }
  function onEnd(error?: ApiError): void {
    if (error) update((last) => failed(last, error));
    timer = window.setTimeout(() => (close = open()), error?.retryMs ?? 250);
  }
  const open = (): (() => void) => openStream({ path, format: "window", onLine, onEnd });
  let close = open();
  return () => {
    close();
    clearTimeout(timer);
  };
}

/** While only `view` changes, the previous rows stay, as `isStale`, until the new ones arrive. */
export function useWindow<T = unknown>(
  { resource, namespace = "", ...selectors }: Selection,
  view: View,
): Remote<Rows<T>> & { isStale?: boolean } {
  const collection = collectionPath(resource, namespace);
  const selection = withQuery(collection, selectors);
  const path = withQuery(collection, { watch: true, includeObject: "None", ...selectors, ...view });
  const [state, setState] = useState<Remote<Rows<T>> & { selection?: string; path?: string }>({});
  const isShown = useStore(isVisible);
  useEffect(() => {
    if (!isShown) return undefined;
    return watch<T>(path, (change) =>
      setState((last) => ({ ...change(last.selection === selection ? last : {}), selection, path })),
    );
  }, [path, selection, isShown]);
  const { error } = state;
  useEffect(() => {
    if (!error?.isOutage) return undefined;
    outages.set([...outages.get(), error]);
    return () => outages.set(outages.get().filter((other) => other !== error));
  }, [error]);
  return state.selection === selection ? { ...state, isStale: state.path !== path } : {};
}

export function cell(rows: Rows, row: Row, column: string): string {
  return cellAt(
    row,
    rows.columns.findIndex(({ name }) => name === column),
  );
}

export function cellAt(row: Row, index: number): string {
  const text = printable(String(row.cells[index] ?? ""));
  return text === "<none>" ? "" : text;
}
