// Signs in with the code of a link or of the provider, and starts the console.

import { render, type JSX } from "preact";
import { LocationProvider } from "preact-iso/router";
import { signInWithLink, token } from "./api/http";
import { returnFromProvider } from "./api/provider";
import { Layout } from "./frame/Layout";
import { SignedOut } from "./frame/SignedOut";
import { useStore } from "./lib/store";
import "./styles/index.css";

function App({ problem }: { problem?: string }): JSX.Element {
  const current = useStore(token);
  if (!current) return <SignedOut problem={problem} />;
  return (
    <LocationProvider key={current}>
      <Layout />
    </LocationProvider>
  );
}

async function start(): Promise<void> {
  render(<App problem={(await returnFromProvider()) ?? (await signInWithLink())} />, document.body);
}

// A link that is pasted into an open tab changes only the fragment.
addEventListener("hashchange", () => void start());
void start();
