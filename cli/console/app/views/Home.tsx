// The first view: what is broken, then capacity, backups and certificates.

import type { JSX } from "preact";
import { useCall, type Cluster } from "../api/operations";
import type { Remote } from "../api/remote";
import { useWindow, type Rows } from "../api/window";
import { Badge, Card, Page } from "../components/basics";
import { Capacity } from "../components/capacity";
import { Events } from "../components/Events";
import { Empty, Loaded } from "../components/states";
import { counted, relativeTime } from "../lib/format";
import { useParameter, viewUrl } from "../lib/urls";
import { Problems } from "./Problems";

function ClusterCapacity({ nodes }: { nodes: Remote<Rows> }): JSX.Element {
  const pods = useWindow({ resource: "pods" }, { limit: 0 });
  const usage = useCall("nodeUsage", { names: [] }, 10_000);
  return (
    <Card
      title="Capacity"
      actions={nodes.data && <a href={viewUrl("/resources/nodes")}>{counted(nodes.data.count, "node")}</a>}
    >
      <Loaded remote={nodes}>
        {({ count, totals }) =>
          count === 0 ? (
            <Empty title="No nodes yet">
              Pods run once you <a href={viewUrl("/resources/nodes")}>add a worker</a>.
            </Empty>
          ) : (
            <Capacity allocatable={totals} requested={pods.data?.totals} used={usage.data?.total} />
          )
        }
      </Loaded>
    </Card>
  );
}

function Backups({ status }: Cluster): JSX.Element {
  return (
    <ul class="list">
      {status.snapshots
        .toSorted((a, b) => a.master.localeCompare(b.master))
        .map(({ master, saved, failure }) => (
          <li key={master}>
            <span class="grow">{master}</span>
            {saved && (
              <span class="muted" title={saved}>
                {relativeTime(saved)}
              </span>
            )}
            {failure ? (
              <Badge tone="bad">failing</Badge>
            ) : (
              <Badge tone={saved ? "good" : "warning"}>{saved ? "saved" : "no snapshot yet"}</Badge>
            )}
          </li>
        ))}
      {status.members
        .filter(({ name }) => !status.snapshots.some(({ master }) => master === name))
        .map(({ name }) => (
          <li key={name}>
            <span class="grow">{name}</span>
            <Badge tone="neutral">unknown</Badge>
          </li>
        ))}
    </ul>
  );
}

function Certificates(): JSX.Element {
  const listed = useCall("certificates", {}, 300_000);
  const all = listed.data?.certificates.flatMap(({ expires, ...rest }) => (expires ? { expires, ...rest } : [])) ?? [];
  const first = all.sort((a, b) => a.expires.localeCompare(b.expires)).slice(0, 3);
  return (
    <Card title="Certificates" actions={listed.data && <span class="muted">The first of {all.length} to expire</span>}>
      <Loaded remote={listed}>
        {() => (
          <ul class="list">
            {first.map(({ name, expires, state }) => (
              <li key={name}>
                <span class="grow">{name}</span>
                <span class="muted" title={expires}>
                  {relativeTime(expires)}
                </span>
                <Badge tone={state === "valid" ? "good" : "bad"}>{state}</Badge>
              </li>
            ))}
          </ul>
        )}
      </Loaded>
    </Card>
  );
}

export function Home(): JSX.Element {
  const [namespace] = useParameter("namespace");
  const cluster = useCall("cluster", {}, 5000);
  const nodes = useWindow({ resource: "nodes" }, { limit: 0 });
  return (
    <Page title="Home">
      <Problems namespace={namespace} cluster={cluster} nodes={nodes} />
      <ClusterCapacity nodes={nodes} />
      {cluster.error?.code !== 403 && (
        <div class="columns">
          <Card title="Backups">
            <Loaded remote={cluster}>{(data) => <Backups {...data} />}</Loaded>
          </Card>
          <Certificates />
        </div>
      )}
      <Events title="Recent warnings" namespace={namespace} fields={{ type: "Warning" }} />
    </Page>
  );
}
