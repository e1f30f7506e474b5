// The nodes with how full each is, and the command that adds one.

import { Plus } from "lucide-preact";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call, useCall } from "../api/operations";
import { useAllowed } from "../api/permissions";
import { useTask } from "../api/remote";
import { useWindow } from "../api/window";
import { Command, Page } from "../components/basics";
import { Meter } from "../components/capacity";
import { Dialog } from "../components/dialogs";
import { Alert } from "../components/states";
import { Table, useTable, type Column } from "../components/Table";

function AddWorker({ onClose }: { onClose: () => void }): JSX.Element {
  const [command, setCommand] = useState("");
  const task = useTask();
  return (
    <Dialog title="Add a worker" onClose={onClose}>
      <p>
        Install Xebec's package on the machine, then run the join command there as root. Its token lets machines join
        for one hour, and is shown only once.
      </p>
      {command && <Command text={command} />}
      <Alert message={task.error?.message} />
      <div class="row end">
        <button onClick={onClose}>Close</button>
        {!command && (
          <button
            class="primary"
            disabled={task.isRunning}
            onClick={() => task.run(() => call("joinCommand", {}).then(setCommand))}
          >
            Create the command
          </button>
        )}
      </div>
    </Dialog>
  );
}

export function Nodes(): JSX.Element {
  const table = useTable({ resource: "nodes" });
  const names = table.remote.data?.rows.map((row) => row.name) ?? [];
  const requested = useWindow({ resource: "pods" }, { limit: 0, totalsOfNode: names }).data?.nodeTotals;
  const used = useCall("nodeUsage", { names }, 10_000).data?.nodes;
  const mayAdd = useAllowed("create", { resource: "tokens.cluster.xebec.dev", namespace: "", name: "agent" });
  const [isAdding, setAdding] = useState(false);
  const meter = (name: string, amounts: typeof used, resource: "milliCpu" | "memory"): Column => ({
    name,
    render: (row) => <Meter label={name} value={amounts?.[row.name]?.[resource]} total={row.totals[resource]} />,
  });
  const extra: Column[] = [
    { name: "Pods", render: (row) => `${requested?.[row.name]?.pods ?? "–"} of ${row.totals.pods}` },
    meter("CPU requested", requested, "milliCpu"),
    meter("CPU used", used, "milliCpu"),
    meter("Memory requested", requested, "memory"),
    meter("Memory used", used, "memory"),
  ];
  return (
    <Page
      title="Nodes"
      actions={
        mayAdd && (
          <button class="primary" onClick={() => setAdding(true)}>
            <Plus />
            Add a worker
          </button>
        )
      }
    >
      <Table table={table} extra={extra} />
      {isAdding && <AddWorker onClose={() => setAdding(false)} />}
    </Page>
  );
}
