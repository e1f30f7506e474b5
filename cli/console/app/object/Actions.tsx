// The buttons of an object. Each appears only if the user may do what it does.

import { Ban, Play, RotateCw, Scaling, Trash2 } from "lucide-preact";
import type { JSX } from "preact";
import { send } from "../api/http";
import { objectPath } from "../api/kinds";
import type { ClusterNode, Workload } from "../api/objects";
import { useAllowed } from "../api/permissions";
import { Action } from "../components/dialogs";
import { Drain } from "./Drain";
import { SCALABLE, WITH_ROLLOUT, type Subject } from "./subject";

function Scale({ target, row }: Subject): JSX.Element | null {
  if (!useAllowed("patch", target, "scale")) return null;
  return (
    <Action
      label="Scale"
      icon={<Scaling />}
      question={`Scale ${target.name}`}
      act={(fields) =>
        send("PATCH", `${objectPath(target)}/scale`, { spec: { replicas: Number(fields.get("replicas")) } })
      }
    >
      <label class="row">
        Replicas
        <input name="replicas" type="number" min={0} required defaultValue={(row.object as Workload).spec.replicas} />
      </label>
    </Action>
  );
}

function Restart({ target, row }: Subject): JSX.Element | null {
  if (!useAllowed("patch", target) || (row.object as Workload).spec.paused) return null;
  function restart(): Promise<Response> {
    const annotations = { "kubectl.kubernetes.io/restartedAt": new Date().toISOString() };
    return send("PATCH", objectPath(target), { spec: { template: { metadata: { annotations } } } });
  }
  return (
    <Action label="Restart" icon={<RotateCw />} question={`Restart ${target.name}?`} act={restart}>
      <p>All its pods are replaced, according to its update strategy.</p>
    </Action>
  );
}

function NodeActions({ target, row }: Subject): JSX.Element | null {
  if (!useAllowed("patch", target)) return null;
  const isCordoned = (row.object as ClusterNode).spec?.unschedulable;
  const label = isCordoned ? "Uncordon" : "Cordon";
  const cordon = (unschedulable: boolean): Promise<Response> =>
    send("PATCH", objectPath(target), { spec: { unschedulable } });
  return (
    <>
      <Action
        label={label}
        icon={isCordoned ? <Play /> : <Ban />}
        question={`${label} ${target.name}?`}
        act={() => cordon(!isCordoned)}
      >
        <p>
          {isCordoned ? "The node takes new pods again." : "The node takes no new pods. Those that run on it stay."}
        </p>
      </Action>
      <Drain node={target.name} cordon={() => cordon(true)} />
    </>
  );
}

function DeletePod({ target, row }: Subject): JSX.Element | null {
  if (!useAllowed("delete", target)) return null;
  const { uid, ownerReferences } = row.object.metadata;
  return (
    <Action
      isDestructive
      label="Delete"
      icon={<Trash2 />}
      question={`Delete pod ${target.name}?`}
      act={() => send("DELETE", objectPath(target), { preconditions: { uid } })}
    >
      <p>
        {ownerReferences ? "Its owner replaces it, if it is still needed." : "It has no owner, so nothing replaces it."}
      </p>
    </Action>
  );
}

export function Actions(subject: Subject): JSX.Element {
  const { resource } = subject.target;
  return (
    <>
      {SCALABLE.includes(resource) && <Scale {...subject} />}
      {WITH_ROLLOUT.includes(resource) && <Restart {...subject} />}
      {resource === "nodes" && <NodeActions {...subject} />}
      {resource === "pods" && <DeletePod {...subject} />}
    </>
  );
}
