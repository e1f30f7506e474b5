// The merged logs of some pods, with search.

import type { ComponentChildren, JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { containerStatuses, type Pod } from "../api/objects";
import { useWindow, type Rows, type Selection } from "../api/window";
import { Checkbox, SearchField, Select } from "../components/basics";
import { Empty, Loaded } from "../components/states";
import { count, counted } from "../lib/format";
import { useParameter } from "../lib/urls";
import { LogBuffer, type LogLine } from "./buffer";
import { Follower } from "./Follower";

const MAX_CONTAINERS = 30;
const SHOWN_LINES = 1000;
const REFRESH_MS = 250;
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

function highlighted(text: string, search: string): ComponentChildren {
  const start = search ? text.toLowerCase().indexOf(search) : -1;
  return start < 0 ? (
    text
  ) : (
    <>
      {text.slice(0, start)}
      <mark>{text.slice(start, start + search.length)}</mark>
      {text.slice(start + search.length)}
    </>
  );
}

function Line({ time, source, text, search }: LogLine & { search: string }): JSX.Element {
  const hue = Array.from(source).reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 0);
  const instant = Date.parse(time);
  return (
    <div>
      <time title={time}>{!Number.isNaN(instant) && CLOCK.format(instant)}</time>
      <span class="source" title={source} style={{ "--hue": hue }}>
        {source.replace(/^[^/]*-/, "")}
      </span>
      <span>{highlighted(text, search)}</span>
    </div>
  );
}

/** Follows the end of the log. While the user has scrolled up, the lines stand still. */
function Output({ buffer, search }: { buffer: LogBuffer; search: string }): JSX.Element {
  const [lines, setLines] = useState<LogLine[]>([]);
  const [isPaused, setPaused] = useState(false);
  const scroller = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const timer = isPaused ? undefined : setInterval(() => setLines(buffer.read()), REFRESH_MS);
    return () => clearInterval(timer);
  }, [buffer, isPaused]);
  useLayoutEffect(() => {
    if (!isPaused) scroller.current?.scrollTo({ top: scroller.current.scrollHeight });
  }, [lines, search, isPaused]);
  const matching = search ? lines.filter(({ text }) => text.toLowerCase().includes(search)) : lines;
  return (
    <>
      <div
        class="log"
        role="log"
        aria-label="Log"
        aria-live="off"
        tabIndex={0}
        ref={scroller}
        onScroll={({ currentTarget: { scrollHeight, scrollTop, clientHeight } }) =>
          setPaused(scrollHeight - scrollTop - clientHeight > 40)
        }
      >
        {matching.length === 0 && <Empty title={lines.length > 0 ? "No line matches" : "No output yet"} />}
        {matching.slice(-SHOWN_LINES).map((line) => (
          <Line key={line.id} {...line} search={search} />
        ))}
      </div>
      <div class="toolbar muted">
        {count(Math.min(matching.length, SHOWN_LINES))} of {counted(lines.length, "line")}
        <span class="push">
          <Checkbox label="Follow" checked={!isPaused} onChange={(follows) => setPaused(!follows)} />
        </span>
      </div>
    </>
  );
}

function Merged({
  pods,
  container,
  previous,
  search,
}: {
  pods: Rows<Pod>;
  container: string;
  previous: boolean;
  search: string;
}): JSX.Element {
  const [buffer] = useState(() => new LogBuffer());
  const followers = pods.rows.flatMap(({ namespace, name, object }) =>
    containerStatuses(object)
      .filter(
        (status) =>
          (!container || status.name === container) &&
          (status.lastState?.terminated || (!previous && !status.state?.waiting)),
      )
      .map((status) => (
        <Follower
          key={`${object.metadata.uid}/${status.name}`}
          pod={{ resource: "pods", namespace, name }}
          status={status}
          previous={previous}
          buffer={buffer}
        />
      )),
  );
  return (
    <>
      {Math.max(pods.count, followers.length) > MAX_CONTAINERS && (
        <p class="notice warning">
          These are the logs of the newest {MAX_CONTAINERS} containers. Open a pod for another.
        </p>
      )}
      <div class="log-errors">{followers.slice(0, MAX_CONTAINERS)}</div>
      {previous && followers.length === 0 && <p class="notice warning">No container has restarted.</p>}
      <Output buffer={buffer} search={search} />
    </>
  );
}

export function Logs({ pods }: { pods: Selection }): JSX.Element {
  const remote = useWindow<Pod>(pods, { sortBy: "Age", limit: MAX_CONTAINERS, includeObject: "Object" });
  const [search, setSearch] = useParameter("search");
  const [container, setContainer] = useParameter("container");
  const [previous, setPrevious] = useParameter("previous");
  const containers = remote.data?.rows.flatMap(({ object }) => containerStatuses(object).map(({ name }) => name)) ?? [];
  return (
    <div class="panel fill">
      <div class="toolbar">
        <SearchField label="Search the logs" value={search} onInput={setSearch} />
        <Select label="Container" all="All containers" value={container} options={containers} onChange={setContainer} />
        <Checkbox
          label="Before the last restart"
          checked={!!previous}
          onChange={(checked) => setPrevious(checked ? "true" : "")}
        />
      </div>
      <Loaded remote={remote}>
        {(rows) => (
          <Merged
            key={`${container}/${previous}`}
            pods={rows}
            container={container}
            previous={!!previous}
            search={search.toLowerCase()}
          />
        )}
      </Loaded>
    </div>
  );
}
