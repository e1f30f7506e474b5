// The page for a browser without a session.

import type { JSX } from "preact";
import { Command } from "../components/basics";
import { Alert } from "../components/states";
import logo from "../logo.svg";

export function SignedOut({ problem }: { problem?: string }): JSX.Element {
  return (
    <main class="signed-out card stack">
      <img src={logo} alt="" width={40} height={40} />
      <h1>Sign in to Xebec</h1>
      <Alert message={problem} />
      <p class="muted">
        Run this command where you have a kubeconfig. It opens a link that signs you in with the same permissions.
      </p>
      <Command text={location.protocol === "https:" ? "xebec console --remote" : "xebec console"} />
    </main>
  );
}
