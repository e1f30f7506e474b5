// Shows the plan of an undo, which the server has validated as this user, and carries it out.

import type { JSX } from "preact";
import { call, useCall } from "../api/operations";
import { useTask } from "../api/remote";
import { Dialog } from "../components/dialogs";
import { Alert, Loading } from "../components/states";
import { printable } from "../lib/format";
import { Differences } from "./Differences";

export function Undo({ revision, onClose }: { revision: number; onClose: () => void }): JSX.Element {
  const { data, error } = useCall("undo", { revision });
  const task = useTask();
  return (
    <Dialog title={`Undo entry ${revision}?`} onClose={onClose}>
      {!data && !error && <Loading />}
      {data && <p>{printable(data.outline.split("\n")[0] ?? "")}</p>}
      {data && <Differences changes={data.plan.changes} />}
      {data?.plan.warnings.map((warning) => (
        <p key={warning} class="notice warning">
          Warning: {printable(warning)}.
        </p>
      ))}
      <Alert message={(task.error ?? error)?.message} />
      <div class="row end">
        <button onClick={onClose}>Cancel</button>
        {data && data.plan.write !== "none" && (
          <button
            class={data.plan.write === "delete" ? "danger" : "primary"}
            disabled={task.isRunning}
            onClick={() => task.run(() => call("undo", { revision, approved: data.outline }).then(onClose))}
          >
            Undo
          </button>
        )}
      </div>
    </Dialog>
  );
}
