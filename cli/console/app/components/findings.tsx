// Shows the sentences of `xebec why`.

import { CircleAlert, CircleCheck, Clock } from "lucide-preact";
import type { ComponentChildren, JSX } from "preact";
import type { Reference } from "../api/objects";
import { useCall, type Cluster, type Finding } from "../api/operations";
import { useThrottled, type Remote } from "../api/remote";
import { printable } from "../lib/format";

const LOOKS = { healthy: ["good", CircleCheck], pending: ["warning", Clock], unhealthy: ["bad", CircleAlert] } as const;

/** Asks again soon after `version` changes, and now and then because a cause can lie in another object. */
export function useFinding(object: Reference, version: string): Remote<Finding> {
  return useCall("why", { object }, 15_000, useThrottled(version, 2000));
}

function sentence(text: string): string {
  return printable(text).replace(/\.?$/, ".");
}

function withCode(text: string): ComponentChildren {
  return sentence(text)
    .split("`")
    .map((part, index) => (index % 2 ? <code key={index}>{part}</code> : part));
}

export function Explanation({
  subject,
  finding,
  children,
}: {
  subject?: ComponentChildren;
  finding: Finding;
  children?: ComponentChildren;
}): JSX.Element {
  const [tone, Icon] = LOOKS[finding.state];
  return (
    <div class={`finding ${tone}`}>
      <Icon role="img" aria-label={finding.state} />
      <div>
        {children}
        <p>
          {subject} {sentence(finding.explanation)}
        </p>
        {finding.advice && <p class="muted">{withCode(finding.advice)}</p>}
        {finding.change && <p class="muted">{withCode(finding.change)}</p>}
      </div>
    </div>
  );
}

/** How many more masters may fail. Negative without a quorum. */
export function spareMasters({ status }: Cluster): number {
  const voters = status.members.filter((member) => member.voter);
  return voters.filter((member) => member.reachable).length - Math.floor(voters.length / 2) - 1;
}

/** The problems that `xebec cluster status` shows. */
export function clusterFindings(cluster: Cluster): Finding[] {
  const { alarms, status } = cluster;
  return [
    ...alarms.map((alarm): Finding => {
      const [explanation = "", advice = ""] = alarm.replace(/^\w+:\s*/, "").split(/\n\s*/);
      return { state: alarm.startsWith("ALARM") ? "unhealthy" : "pending", explanation, advice };
    }),
    ...status.members
      .filter((member) => !member.reachable)
      .map(({ name }): Finding => ({
        state: "unhealthy",
        explanation: `master ${name} is unreachable`,
        advice:
          spareMasters(cluster) < 0
            ? "Start it: the cluster accepts no changes until a majority of its masters runs"
            : `Start it. If it is lost, run \`xebec cluster remove-member ${name}\``,
      })),
    ...status.manifestFaults.map(({ master, file, problem }): Finding => ({
      state: "unhealthy",
      explanation: `${file} on ${master} is not applied: ${problem}`,
      advice: "",
    })),
  ];
}
