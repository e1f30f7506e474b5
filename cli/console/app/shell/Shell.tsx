// A shell in one of some pods. `cli/src/commands/console/shell.rs` has the protocol.

import { SquareTerminal } from "lucide-preact";
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { containerStatuses, type Pod } from "../api/objects";
import { useLoad } from "../api/remote";
import { Socket } from "../api/socket";
import { useWindow, type Selection } from "../api/window";
import { Select } from "../components/basics";
import { Empty, Loaded } from "../components/states";
import { printable } from "../lib/format";
import { styleNonce } from "../lib/theme";
import { useParameter } from "../lib/urls";

/** Below the server's limit for a message. */
const CHUNK_BYTES = 16_384;

const loadTerminal = (): Promise<typeof import("./terminal")> => import("./terminal");

/** `target` is `POD/CONTAINER`. */
function Session({ namespace, target }: { namespace: string; target: string }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const [ending, setEnding] = useState("");
  const { data: library, error } = useLoad(loadTerminal);
  useEffect(() => {
    if (!library || !element.current) return undefined;
    const terminal = library.createTerminal(element.current, styleNonce);
    const socket = new Socket(
      "/console/shell",
      (data) => {
        if (typeof data === "string") setEnding(data);
        else terminal.write(new Uint8Array(data));
      },
      () => setEnding((reason) => reason || "The connection was lost."),
    );
    const [pod, container] = target.split("/");
    socket.send(JSON.stringify({ namespace, pod, container }));
    socket.send(JSON.stringify({ cols: terminal.cols, rows: terminal.rows }));
    terminal.onResize((size) => socket.send(JSON.stringify(size)));
    terminal.onData((text) => {
      const bytes = new TextEncoder().encode(text);
      for (let start = 0; start < bytes.length; start += CHUNK_BYTES)
        socket.send(bytes.subarray(start, start + CHUNK_BYTES));
    });
    return () => {
      socket.close();
      terminal.dispose();
    };
  }, [library, namespace, target]);
  const notice = ending.includes("executable file not found")
    ? "This image has no shell. `xebec debug` adds a container with one."
    : ending || error?.message;
  return (
    <>
      {notice && (
        <p class="notice warning" role="status">
          {printable(notice)}
        </p>
      )}
      <div class="shell">
        <div ref={element} />
      </div>
    </>
  );
}

/** Connects only on a click, so that following a link runs nothing in a container. */
export function Shell({ pods, hidden }: { pods: Selection; hidden: boolean }): JSX.Element | null {
  const remote = useWindow<Pod>(pods, { includeObject: "Object" });
  const [chosen, choose] = useParameter("container");
  const [session, setSession] = useState<{ target: string; attempt: number }>();
  const running = (remote.data?.rows ?? []).flatMap(({ name, object }) =>
    containerStatuses(object)
      .filter(({ state }) => state?.running)
      .map((status) => `${name}/${status.name}`),
  );
  const target = session?.target ?? (running.includes(chosen) ? chosen : running[0]);
  function connect(container: string): void {
    choose(container);
    setSession({ target: container, attempt: (session?.attempt ?? 0) + 1 });
  }
  if (!target)
    return hidden ? null : (
      <Loaded remote={remote}>{() => <Empty title="No container is running">The overview says why.</Empty>}</Loaded>
    );
  const replacement = running.includes(target) ? undefined : running[0];
  return (
    <div class="panel fill" hidden={hidden}>
      <div class="toolbar">
        <Select label="Container" value={target} options={running} onChange={session ? connect : choose} />
        <button class={session ? "" : "primary"} onClick={() => connect(replacement ?? target)}>
          {replacement ? `Connect to ${replacement}` : session ? "Reconnect" : "Connect"}
        </button>
      </div>
      {session ? (
        <Session key={session.attempt} namespace={pods.namespace ?? ""} target={target} />
      ) : (
        <Empty icon={<SquareTerminal />} title="Open a shell in this container">
          Its image needs <code>sh</code>. For one without, use <code>xebec debug</code>.
        </Empty>
      )}
    </div>
  );
}
