// Drains a node: cordons it, and evicts the pods that `xebec drain --ignore-daemonsets` would.

import { ArrowUpFromLine } from "lucide-preact";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError, post } from "../api/http";
import { objectPath } from "../api/kinds";
import { call, useCall, type PodIdentity } from "../api/operations";
import { useAllowed } from "../api/permissions";
import { useTask } from "../api/remote";
import { Checkbox } from "../components/basics";
import { Dialog } from "../components/dialogs";
import { Alert, Loaded } from "../components/states";
import { counted } from "../lib/format";

const RETRY_MS = 2000;

interface Props {
  node: string;
  cordon: () => Promise<unknown>;
}
interface Options {
  node: string;
  force: boolean;
  deleteEmptydirData: boolean;
}

/** Returns why the eviction has to wait, if it does. */
async function evict({ namespace, name, uid }: PodIdentity, signal: AbortSignal): Promise<string | undefined> {
  const eviction = {
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { namespace, name },
    deleteOptions: { preconditions: { uid } },
  };
  try {
    await post(`${objectPath({ resource: "pods", namespace, name })}/eviction`, eviction, signal);
  } catch (error) {
    const { code, message } = ApiError.from(error);
    if (code === 429 || code === 409) return `${namespace}/${name}: ${message}`;
    if (code !== 404) throw error;
  }
  return undefined;
}

/** A pod that tolerates the cordon may be replaced on the same node, so only the pods of the first plan count. */
async function evictAll(options: Options, signal: AbortSignal, report: (progress: string) => void): Promise<void> {
  const plan = await call("drainPlan", options, signal);
  if (plan.errors.length > 0) throw new Error(plan.errors.join("\n"));
  const accepted = new Set<string>();
  let remaining = plan.pods;
  while (remaining.length > 0) {
    let obstacle = "";
    for (const pod of remaining.filter(({ uid }) => !accepted.has(uid))) {
      const reason = await evict(pod, signal);
      if (reason) obstacle = reason;
      else accepted.add(pod.uid);
    }
    report(`Waiting for ${counted(remaining.length, "pod")}. ${obstacle}`);
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    const { pods } = await call("drainPlan", { ...options, force: true, deleteEmptydirData: true }, signal);
    remaining = remaining.filter(({ uid }) => pods.some((pod) => pod.uid === uid));
  }
  report(`${options.node} is drained.`);
}

function DrainDialog({ node, cordon, onClose }: Props & { onClose: () => void }): JSX.Element {
  const [options, setOptions] = useState<Options>({ node, force: false, deleteEmptydirData: false });
  const [progress, setProgress] = useState("");
  const [abort] = useState(() => new AbortController());
  useEffect(() => () => abort.abort(), [abort]);
  const plan = useCall("drainPlan", options);
  const task = useTask();
  const hasStarted = progress !== "" && !task.error;
  async function drain(): Promise<void> {
    setProgress("Cordoning the node.");
    await cordon();
    await evictAll(options, abort.signal, setProgress);
  }
  return (
    <Dialog title={`Drain ${node}?`} onClose={onClose}>
      {hasStarted ? (
        <p role="status">{progress}</p>
      ) : (
        <Loaded remote={plan}>
          {({ pods, errors }) => (
            <>
              <p>
                This cordons the node and evicts {counted(pods.length, "pod")}, as disruption budgets allow. Pods of
                DaemonSets stay. Keep this dialog open until it is done.
              </p>
              <Checkbox
                label="Evict pods that nothing replaces (--force)"
                checked={options.force}
                onChange={(force) => setOptions({ ...options, force })}
              />
              <Checkbox
                label="Delete the data of emptyDir volumes (--delete-emptydir-data)"
                checked={options.deleteEmptydirData}
                onChange={(deleteEmptydirData) => setOptions({ ...options, deleteEmptydirData })}
              />
              <Alert message={errors.join("\n") || task.error?.message} />
            </>
          )}
        </Loaded>
      )}
      <div class="row end">
        <button onClick={onClose}>{task.isRunning ? "Stop" : hasStarted ? "Close" : "Cancel"}</button>
        {!hasStarted && (
          <button class="danger" disabled={plan.data?.errors.length !== 0} onClick={() => task.run(drain)}>
            Drain
          </button>
        )}
      </div>
    </Dialog>
  );
}

export function Drain(props: Props): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  if (!useAllowed("create", { resource: "pods", namespace: "", name: "" }, "eviction")) return null;
  return (
    <>
      <button onClick={() => setOpen(true)}>
        <ArrowUpFromLine />
        Drain
      </button>
      {isOpen && <DrainDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}
