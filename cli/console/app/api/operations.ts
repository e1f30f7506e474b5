// The operations of `cli/src/commands/console/operations.rs`.

import { useCallback } from "preact/hooks";
import { post } from "./http";
import type { Kind } from "./kinds";
import type { Reference } from "./objects";
import { useLoad, type Remote } from "./remote";

export interface Finding {
  state: "healthy" | "pending" | "unhealthy";
  explanation: string;
  advice: string;
  /** The last related change. */
  change?: string | null;
}
interface LocalVolume {
  volume: string;
  node: string;
  state: string;
  sizeBytes: number;
  usedBytes: number | null;
  lastBackup: string | null;
}
export interface Usage {
  milliCpu: number;
  memory: number;
}
export interface Member {
  name: string;
  apiAddress: string;
  voter: boolean;
  leader: boolean;
  reachable: boolean;
  matchedIndex: number;
  lag: number;
}

export interface Cluster {
  alarms: string[];
  status: {
    clusterId: string;
    answeredBy: string;
    version: string;
    term: number;
    revision: number;
    store: { usedBytes: number; quotaBytes: number } | null;
    members: Member[];
    snapshots: { master: string; saved: string; failure: string }[];
    manifestFaults: { master: string; file: string; problem: string }[];
  };
}

export interface PodIdentity {
  namespace: string;
  name: string;
  uid: string;
}

export interface Difference {
  path: string;
  operation: "added" | "removed" | "changed";
  lines: string[];
  secret: boolean;
}
export interface HistoryEntry {
  revision: number;
  time: string;
  user: string;
  impersonator?: string;
  action: string;
  namespace: string;
  object: string;
  summary: string;
  changes: Difference[];
}
export interface HistoryPage {
  entries: HistoryEntry[];
  gaps: { lastRevision: number; summary: string }[];
  next: number | null;
}
export interface UndoPlan {
  write: "create" | "change" | "delete" | "none";
  changes: Difference[];
  warnings: string[];
}

/** The arguments and the result of each operation. */
interface Operations {
  kinds: [object, Kind[]];
  cluster: [object, Cluster];
  certificates: [object, { certificates: { name: string; expires: string | null; state: string }[] }];
  joinCommand: [object, string];
  why: [{ object: Reference }, Finding];
  rollBack: [{ object: Reference; revision: number }, null];
  history: [{ object: Reference; routine: boolean; through: number }, HistoryPage];
  undo: [{ revision: number; approved?: string }, { outline: string; plan: UndoPlan }];
  drainPlan: [{ node: string; force: boolean; deleteEmptydirData: boolean }, { pods: PodIdentity[]; errors: string[] }];
  search: [{ text: string; namespace: string }, { matches: Reference[]; failed: string[] }];
  nodeUsage: [{ names: string[] }, { total: Usage | null; nodes: Record<string, Usage> }];
  volumes: [{ namespace: string; claim: string }, LocalVolume[]];
  podUsage: [{ namespace: string; selector: string; name: string }, Usage | null];
}

export function call<K extends keyof Operations>(
  operation: K,
  values: Operations[K][0],
  signal?: AbortSignal,
): Promise<Operations[K][1]> {
  return post("/console/call", { operation, ...values }, signal);
}

export function useCall<K extends keyof Operations>(
  operation: K,
  values: Operations[K][0],
  intervalMs?: number,
  version?: string,
): Remote<Operations[K][1]> {
  const body = JSON.stringify({ operation, ...values });
  const load = useCallback((signal: AbortSignal) => post<Operations[K][1]>("/console/call", body, signal), [body]);
  return useLoad(load, intervalMs, version);
}
