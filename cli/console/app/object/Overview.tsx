// The first tab of an object.

import type { ComponentChildren, JSX } from "preact";
import { referenceTo } from "../api/kinds";
import { containerStatuses, type Labels, type Pod } from "../api/objects";
import { useCall } from "../api/operations";
import { cell, useWindow } from "../api/window";
import { Badge, Card, Facts } from "../components/basics";
import { Capacity, Gauge } from "../components/capacity";
import { Events } from "../components/Events";
import { Explanation, useFinding } from "../components/findings";
import { ResourceTable } from "../components/Table";
import { bytes, counted, printable } from "../lib/format";
import { fieldSelector } from "../lib/selectors";
import { objectUrl } from "../lib/urls";
import { UsageGraphs } from "../usage/UsageGraphs";
import { Diagram } from "./Diagram";
import { Rollout } from "./Rollout";
import { EXPLAINED, podsOf, WITH_ROLLOUT, WORKLOADS, type Subject } from "./subject";

/** Repeats the whole object, with the data of a Secret. */
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

function Diagnosis({ target, row }: Subject): JSX.Element | null {
  const { data } = useFinding(target, row.object.metadata.resourceVersion);
  return data ? <Explanation subject={<strong>{printable(target.name)}</strong>} finding={data} /> : null;
}

function Chips({ title, values = {} }: { title: string; values?: Labels }): JSX.Element | null {
  const entries = Object.entries(values).filter(([key]) => key !== LAST_APPLIED);
  if (entries.length === 0) return null;
  return (
    <div class="row chips">
      <span class="muted">{title}</span>
      {entries.map(([key, value]) => (
        <code key={key}>{printable(`${key}=${value}`)}</code>
      ))}
    </div>
  );
}

function Details({ target, rows, row }: Subject): JSX.Element {
  const { labels, annotations, ownerReferences = [], deletionTimestamp } = row.object.metadata;
  const cells = rows.columns
    .filter(({ name }) => name !== "Name")
    .map(({ name }): [string, ComponentChildren] => {
      const text = cell(rows, row, name);
      return [
        name,
        name === "Node" && text ? (
          <a href={objectUrl({ resource: "nodes", namespace: "", name: text })}>{text}</a>
        ) : (
          text
        ),
      ];
    });
  const owners = ownerReferences.map((owner): [string, ComponentChildren] => {
    const reference = referenceTo(owner, target.namespace);
    return [
      `Owner (${owner.kind})`,
      reference ? <a href={objectUrl(reference)}>{printable(owner.name)}</a> : printable(owner.name),
    ];
  });
  return (
    <Card title="Details" actions={deletionTimestamp && <Badge tone="warning">Being deleted</Badge>}>
      <Facts entries={[...cells, ...owners]} />
      <Chips title="Labels" values={labels} />
      <Chips title="Annotations" values={annotations} />
    </Card>
  );
}

function Containers({ pod }: { pod: Pod }): JSX.Element {
  const entries = [...(pod.spec.initContainers ?? []), ...pod.spec.containers].map(({ name, image }) => {
    const { state = {}, ready, restartCount = 0 } = containerStatuses(pod).find((status) => status.name === name) ?? {};
    const reason = state.running ? (ready ? "Running" : "Not ready") : (state.waiting ?? state.terminated)?.reason;
    return (
      <li key={name}>
        <strong>{name}</strong>
        <span class="grow muted">{printable(image)}</span>
        <span class="muted">{counted(restartCount, "restart")}</span>
        <Badge tone={ready || state.terminated?.exitCode === 0 ? "good" : "bad"}>{reason ?? "Waiting"}</Badge>
      </li>
    );
  });
  return (
    <Card title="Containers">
      <ul class="list">{entries}</ul>
    </Card>
  );
}

function NodeLoad({ target: { name }, row }: Subject): JSX.Element {
  const pods = { resource: "pods", fieldSelector: fieldSelector({ "spec.nodeName": name }) };
  const requested = useWindow(pods, { limit: 0 }).data?.totals;
  const used = useCall("nodeUsage", { names: [name] }, 10_000).data?.nodes[name];
  return (
    <>
      <Card title="Capacity">
        <Capacity allocatable={row.totals} requested={requested} used={used} />
      </Card>
      <div class="inset">
        <ResourceTable {...pods} />
      </div>
    </>
  );
}

function VolumeUsage({ target: { namespace, name }, row }: Subject): JSX.Element | null {
  const bound = (row.object as { spec?: { volumeName?: string } }).spec?.volumeName;
  const found = useCall("volumes", { namespace, claim: name }, 10_000).data?.find(({ volume }) => volume === bound);
  if (!found) return null;
  return (
    <Card title="Volume">
      <Gauge label="Disk used" value={found.usedBytes ?? undefined} total={found.sizeBytes} format={bytes} />
      <p class="muted">
        {found.state}, on node {found.node}. Last backup:{" "}
        {found.lastBackup ? new Date(found.lastBackup).toLocaleString() : "none"}.
      </p>
    </Card>
  );
}

export function Overview(subject: Subject): JSX.Element {
  const { resource, namespace, name } = subject.target;
  const pods = podsOf(subject);
  return (
    <>
      {(EXPLAINED.includes(resource) || !subject.row.healthy) && <Diagnosis {...subject} />}
      {pods && WORKLOADS.includes(resource) && <Diagram subject={subject} pods={pods} />}
      {resource === "pods" && <Containers pod={subject.row.object as Pod} />}
      {resource === "cronjobs.batch" && (
        <div class="inset">
          <ResourceTable resource="jobs.batch" namespace={namespace} ownerUid={subject.row.object.metadata.uid} />
        </div>
      )}
      {resource === "persistentvolumeclaims" && <VolumeUsage {...subject} />}
      {resource === "nodes" && <NodeLoad {...subject} />}
      {pods && WITH_ROLLOUT.includes(resource) && <Rollout subject={subject} pods={pods} />}
      {pods && (
        <UsageGraphs namespace={namespace} selector={pods.labelSelector ?? ""} name={resource === "pods" ? name : ""} />
      )}
      <Details {...subject} />
      <Events
        title="Events"
        namespace={namespace}
        fields={{ "involvedObject.kind": subject.kind.kind, "involvedObject.name": name }}
      />
    </>
  );
}
