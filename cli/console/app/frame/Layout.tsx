// The navigation and the top bar around every view.

import { Bell, Box, History, House, Layers, LayoutGrid, LogOut, Moon, Server, ShipWheel, Sun } from "lucide-preact";
import type { JSX } from "preact";
import { useLocation } from "preact-iso/router";
import { signOut } from "../api/http";
import { kinds, type Kind } from "../api/kinds";
import { call } from "../api/operations";
import { userName } from "../api/permissions";
import { useLoad } from "../api/remote";
import { MAX_ROWS, outages, useWindow } from "../api/window";
import { Select } from "../components/basics";
import { Loaded } from "../components/states";
import { useStore } from "../lib/store";
import { chosenTheme, isDark } from "../lib/theme";
import { useParameter, viewUrl } from "../lib/urls";
import logo from "../logo.svg";
import { Search } from "./Search";
import { View } from "./View";

const SECTIONS = [
  { label: "Home", Icon: House, path: "/", pattern: /^\/$/ },
  {
    label: "Applications",
    Icon: Layers,
    path: "/applications",
    pattern: /^\/applications|^\/resources\/\w+\.(apps|batch)\//,
  },
  { label: "Pods", Icon: Box, path: "/resources/pods", pattern: /^\/resources\/pods(\/|$)/ },
  { label: "Nodes", Icon: Server, path: "/resources/nodes", pattern: /^\/resources\/nodes(\/|$)/ },
  { label: "Masters", Icon: ShipWheel, path: "/masters", pattern: /^\/masters/ },
  { label: "Events", Icon: Bell, path: "/resources/events", pattern: /^\/resources\/events(\/|$)/ },
  { label: "History", Icon: History, path: "/history", pattern: /^\/history/ },
  { label: "Resources", Icon: LayoutGrid, path: "/resources", pattern: /^\/resources/ },
];

function Sidebar(): JSX.Element {
  const { path } = useLocation();
  const current = SECTIONS.find(({ pattern }) => pattern.test(path));
  return (
    <nav class="sidebar" aria-label="Main">
      <span class="brand">
        <img src={logo} alt="" width={28} height={28} />
        Xebec
      </span>
      {SECTIONS.map((section) => (
        <a key={section.path} href={viewUrl(section.path)} aria-current={section === current && "page"}>
          <section.Icon />
          {section.label}
        </a>
      ))}
    </nav>
  );
}

/** A text field if the user may not list namespaces, or if there are too many for a menu. */
function NamespacePicker(): JSX.Element {
  const [namespace, setNamespace] = useParameter("namespace");
  const { data, error } = useWindow({ resource: "namespaces" }, { limit: MAX_ROWS });
  if (data ? data.count > MAX_ROWS : error) {
    return (
      <input
        key={namespace}
        aria-label="Namespace"
        placeholder="Enter a namespace"
        defaultValue={namespace}
        onChange={(event) => setNamespace(event.currentTarget.value.trim())}
      />
    );
  }
  return (
    <Select
      label="Namespace"
      all="All namespaces"
      value={namespace}
      options={data?.rows.map((row) => row.name) ?? []}
      onChange={setNamespace}
    />
  );
}

function Account(): JSX.Element {
  const otherTheme = useStore(isDark) ? "light" : "dark";
  return (
    <div class="account push">
      <span class="muted">{useLoad(userName).data}</span>
      <button class="quiet" title={`Use the ${otherTheme} theme`} onClick={() => chosenTheme.set(otherTheme)}>
        {otherTheme === "light" ? <Sun /> : <Moon />}
      </button>
      <button class="quiet" title="Sign out" onClick={() => void signOut()}>
        <LogOut />
      </button>
    </div>
  );
}

function Outage(): JSX.Element | null {
  const [error] = useStore(outages);
  if (!error) return null;
  return (
    <p class="notice warning outage" role="alert">
      <strong>Disconnected:</strong> {error.message}. What you see may be out of date. Reconnecting…
    </p>
  );
}

async function loadKinds(): Promise<Kind[]> {
  kinds.set(await call("kinds", {}));
  return kinds.get();
}

export function Layout(): JSX.Element {
  const { path } = useLocation();
  // Loading them for each view finds a CRD that was just created.
  const known = useLoad(loadKinds, 60_000, path);
  const remote = kinds.get().length > 0 ? { data: kinds.get() } : known;
  return (
    <div class="layout">
      <Sidebar />
      <header>
        {remote.data && (
          <>
            <NamespacePicker />
            <Search />
          </>
        )}
        <Account />
      </header>
      <main class="stack" tabIndex={0}>
        <Outage />
        <Loaded remote={remote}>{() => <View key={path.split("/", 5).join("/")} path={path} />}</Loaded>
      </main>
    </div>
  );
}
