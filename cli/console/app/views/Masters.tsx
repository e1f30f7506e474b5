// The members of the Raft cluster.

import type { JSX } from "preact";
import { useCall, type Cluster, type Member } from "../api/operations";
import { Badge, Card, Facts, Page } from "../components/basics";
import { Gauge } from "../components/capacity";
import { clusterFindings, Explanation, spareMasters } from "../components/findings";
import { Loaded } from "../components/states";
import { bytes, count } from "../lib/format";

function Master({ name, leader, voter, reachable, apiAddress, matchedIndex, lag }: Member): JSX.Element {
  const role = leader ? "Leader" : voter ? "Voter" : "Learner";
  return (
    <Card
      title={name}
      actions={
        reachable ? <Badge tone={leader ? "good" : "neutral"}>{role}</Badge> : <Badge tone="bad">Unreachable</Badge>
      }
    >
      <Facts
        entries={[
          ["API", apiAddress],
          ["Lag in log entries", !reachable || matchedIndex === 0 ? "unknown" : count(lag)],
        ]}
      />
    </Card>
  );
}

function Status(cluster: Cluster): JSX.Element {
  const { members, clusterId, answeredBy, version, term, revision, store } = cluster.status;
  return (
    <>
      {clusterFindings(cluster).map((finding) => (
        <Explanation key={finding.explanation} finding={finding} />
      ))}
      <div class="columns">
        {members
          .toSorted((a, b) => a.name.localeCompare(b.name))
          .map((member) => (
            <Master key={member.name} {...member} />
          ))}
      </div>
      <Card title="Store">
        <Facts
          entries={[
            ["Masters that may fail", count(Math.max(spareMasters(cluster), 0))],
            ["Term", count(term)],
            ["Revision", count(revision)],
            ["Answered by", `${answeredBy} (Xebec ${version})`],
            ["Cluster ID", clusterId],
          ]}
        />
        {!!store?.quotaBytes && <Gauge label="Quota" value={store.usedBytes} total={store.quotaBytes} format={bytes} />}
      </Card>
    </>
  );
}

export function Masters(): JSX.Element {
  return (
    <Page title="Masters">
      <Loaded remote={useCall("cluster", {}, 2000)}>{(cluster) => <Status {...cluster} />}</Loaded>
    </Page>
  );
}
