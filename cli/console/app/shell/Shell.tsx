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
  const notice = ending || error?.message;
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
export function Shell({ pods }: { pods: Selection }): JSX.Element {
  const remote = useWindow<Pod>(pods, { includeObject: "Object" });
  const [chosen, choose] = useParameter("container");
  const [attempt, setAttempt] = useState(0);
  const running = (remote.data?.rows ?? []).flatMap(({ name, object }) =>
    containerStatuses(object)
      .filter(({ state }) => state?.running)
      .map((status) => `${name}/${status.name}`),
  );
  const target = chosen || running[0];
  if (!target)
    return (
      <Loaded remote={remote}>{() => <Empty title="No container is running">The overview says why.</Empty>}</Loaded>
    );
  return (
    <div class="panel fill">
      <div class="toolbar">
        <Select label="Container" value={target} options={running} onChange={choose} />
        <button
          class={attempt ? "" : "primary"}
          onClick={() => {
            choose(target);
            setAttempt(attempt + 1);
          }}
        >
          {attempt ? "Reconnect" : "Connect"}
        </button>
      </div>
      {attempt ? (
        <Session key={`${target}/${attempt}`} namespace={pods.namespace ?? ""} target={target} />
      ) : (
        <Empty icon={<SquareTerminal />} title="Open a shell in this container">
          Its image needs <code>sh</code>. For one without, use <code>xebec debug</code>.
        </Empty>
      )}
    </div>
  );
}
