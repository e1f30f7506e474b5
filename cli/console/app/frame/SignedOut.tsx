// The page for a browser without a session.

import type { JSX } from "preact";
import { goToProvider, issuer } from "../api/provider";
import { useLoad, useTask } from "../api/remote";
import { Command } from "../components/basics";
import { Alert } from "../components/states";
import logo from "../logo.svg";

export function SignedOut({ problem }: { problem?: string }): JSX.Element {
  const provider = useLoad(issuer).data;
  const task = useTask();
  return (
    <main class="signed-out card stack">
      <img src={logo} alt="" width={40} height={40} />
      <h1>Sign in to Xebec</h1>
      <Alert message={task.error?.message ?? problem} />
      {provider && (
        <button class="primary" disabled={task.isRunning} onClick={() => task.run(goToProvider)}>
          Sign in with {new URL(provider).hostname}
        </button>
      )}
      <p class="muted">
        {provider ? "Or run" : "Run"} this command where you have a kubeconfig. It opens a link that signs you in with
        the same permissions.
      </p>
      <Command text={location.protocol === "https:" ? "xebec console --remote" : "xebec console"} />
    </main>
  );
}
