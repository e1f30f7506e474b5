// The progress of a rollout, and the revisions that it can return to.

import { Undo2 } from "lucide-preact";
import type { JSX } from "preact";
import type { ApiObject, PodTemplate, Workload } from "../api/objects";
import { call } from "../api/operations";
import { useAllowed } from "../api/permissions";
import { useWindow, type Selection } from "../api/window";
import { Badge, Card } from "../components/basics";
import { Gauge } from "../components/capacity";
import { Action } from "../components/dialogs";
import { Loaded } from "../components/states";
import { printable, relativeTime } from "../lib/format";
import { useParameter } from "../lib/urls";
import type { Subject } from "./subject";

const SHOWN_REVISIONS = 3;

/** A ReplicaSet or a ControllerRevision. */
type StoredRevision = ApiObject &
  Partial<Workload> & { revision?: number; data?: { spec?: { template?: PodTemplate } } };

interface Revision {
  number: number;
  images: string;
  created: string;
  pods: string;
}

function revisionOf({ metadata, revision, spec, data, status }: StoredRevision): Revision {
  return {
    number: revision ?? Number(metadata.annotations?.["deployment.kubernetes.io/revision"] ?? 0),
    images: printable((spec ?? data?.spec)?.template?.spec?.containers?.map(({ image }) => image).join(", ") ?? ""),
    created: relativeTime(metadata.creationTimestamp),
    pods: status?.replicas ? `${status.readyReplicas ?? 0} of ${status.replicas} ready` : "",
  };
}

function progress({ metadata, spec, status = {} }: Workload): {
  desired: number;
  updated: number;
  ready: number;
  state: string;
} {
  const desired = spec.replicas ?? status.desiredNumberScheduled ?? 0;
  const updated = status.updatedReplicas ?? status.updatedNumberScheduled ?? 0;
  const ready = status.readyReplicas ?? status.numberReady ?? 0;
  const existing = status.replicas ?? status.currentNumberScheduled ?? 0;
  const isSettled = status.observedGeneration === metadata.generation && ready === desired && existing === desired;
  const partition = spec.updateStrategy?.rollingUpdate?.partition ?? 0;
  let state = "In progress";
  if (spec.paused) state = "Paused";
  else if (isSettled && updated === desired) state = "Complete";
  else if (isSettled && partition > 0 && updated >= desired - partition) state = `Held at partition ${partition}`;
  return { desired, updated, ready, state };
}

export function Rollout({ subject: { target, row }, pods }: { subject: Subject; pods: Selection }): JSX.Element {
  const resource = target.resource === "deployments.apps" ? "replicasets.apps" : "controllerrevisions.apps";
  const stored = useWindow<StoredRevision>(
    { ...pods, resource, ownerUid: row.object.metadata.uid },
    { sortBy: "Age", limit: 100, includeObject: "Object" },
  );
  const [showsAll, showAll] = useParameter("revisions");
  const revisions = (stored.data?.rows ?? [])
    .map(({ object }) => revisionOf(object))
    .sort((a, b) => b.number - a.number);
  const mayPatch = useAllowed("patch", target);
  const { desired, updated, ready, state } = progress(row.object as Workload);
  return (
    <Card title="Rollout" actions={<Badge tone={state === "Complete" ? "good" : "warning"}>{state}</Badge>}>
      <div class="columns">
        <Gauge isProgress label="Up to date" value={updated} total={desired} />
        <Gauge isProgress label="Ready" value={ready} total={desired} />
      </div>
      <Loaded remote={stored}>
        {() => (
          <ul class="list">
            {revisions.slice(0, showsAll ? undefined : SHOWN_REVISIONS).map((revision, index) => (
              <li key={revision.number}>
                <strong>Revision {revision.number}</strong>
                <span class="grow muted">
                  {revision.images} · {revision.created}
                </span>
                {revision.pods}
                {index === 0 ? (
                  <Badge tone="neutral">Current</Badge>
                ) : (
                  mayPatch &&
                  state !== "Paused" && (
                    <Action
                      label="Roll back"
                      icon={<Undo2 />}
                      question={`Roll ${target.name} back to revision ${revision.number}?`}
                      act={() => call("rollBack", { object: target, revision: revision.number })}
                    >
                      <p>Its pods return to the template of that revision, with {revision.images}.</p>
                    </Action>
                  )
                )}
              </li>
            ))}
            {!showsAll && revisions.length > SHOWN_REVISIONS && (
              <li>
                <button class="quiet" onClick={() => showAll("all")}>
                  Show all {revisions.length} revisions
                </button>
              </li>
            )}
          </ul>
        )}
      </Loaded>
    </Card>
  );
}
