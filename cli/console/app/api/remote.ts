// Hooks for values that arrive later. A hidden tab asks for nothing.

import { useEffect, useRef, useState } from "preact/hooks";
import { Store, useStore } from "../lib/store";
import { ApiError, checkSession } from "./http";

/** Has neither while it loads. During an outage it has both: the error, and the last data. */
export interface Remote<T> {
  data?: T;
  error?: ApiError;
}

export const isVisible = new Store(!document.hidden);
document.addEventListener("visibilitychange", () => isVisible.set(!document.hidden));

export function failed<T>(last: Remote<T>, error: ApiError): Remote<T> {
  return { data: error.isOutage ? last.data : undefined, error };
}

/** Calls `load` when it or `version` changes, after a failure, and every `intervalMs` if that is given. */
export function useLoad<T>(
  load: (signal: AbortSignal) => Promise<T>,
  intervalMs?: number,
  version?: string,
): Remote<T> {
  const [state, setState] = useState<Remote<T>>({});
  const isPaused = !useStore(isVisible) && intervalMs !== undefined;
  useEffect(() => {
    const abort = new AbortController();
    let timer: number | undefined;
    async function run(): Promise<void> {
      const result: Remote<T> = await load(abort.signal).then(
        (data) => ({ data }),
        (error: unknown) => ({ error: ApiError.from(error) }),
      );
      if (abort.signal.aborted) return;
      if (result.error?.code === 401) void checkSession();
      setState((last) => (result.error ? failed(last, result.error) : result));
      const delay = result.error?.retryMs ?? intervalMs;
      if (delay) timer = window.setTimeout(() => void run(), delay);
    }
    if (!isPaused) void run();
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [load, intervalMs, version, isPaused]);
  return state;
}

/** Follows `value`, but changes at most once in `intervalMs`. */
export function useThrottled<T>(value: T, intervalMs: number): T {
  const [shown, setShown] = useState(value);
  const changedAt = useRef(0);
  useEffect(() => {
    const timer = setTimeout(
      () => {
        changedAt.current = performance.now();
        setShown(value);
      },
      changedAt.current + intervalMs - performance.now(),
    );
    return () => clearTimeout(timer);
  }, [value, intervalMs]);
  return shown;
}

export interface Task {
  isRunning: boolean;
  error?: ApiError;
  run: (work: () => Promise<unknown>) => void;
}

/** The state of something that the user starts. */
export function useTask(): Task {
  const [state, setState] = useState<Omit<Task, "run">>({ isRunning: false });
  function run(work: () => Promise<unknown>): void {
    setState({ isRunning: true });
    work().then(
      () => setState({ isRunning: false }),
      (error: unknown) => setState({ isRunning: false, error: ApiError.from(error) }),
    );
  }
  return { ...state, run };
}
