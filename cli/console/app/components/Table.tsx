// A live table of any length. It holds, and subscribes to, only the rows around the visible ones.

import { ArrowDown, ArrowUp } from "lucide-preact";
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { findKind } from "../api/kinds";
import { useThrottled, type Remote } from "../api/remote";
import { cellAt, useWindow, type Row, type Rows, type Selection } from "../api/window";
import { count, printable } from "../lib/format";
import { objectUrl, useParameter } from "../lib/urls";
import { Badge, Checkbox, SearchField } from "./basics";
import { Empty, Loaded } from "./states";

/** In pixels, as in table.css. */
const ROW_HEIGHT = 40;
/** The subscription moves in steps of this many rows. */
const STEP = 20;
const THROTTLE_MS = 150;

interface TableState {
  selection: Selection;
  remote: Remote<Rows> & { isStale?: boolean };
  /** Changes when the table must return to its top. */
  order: string;
  setOffset: (offset: number) => void;
}

export interface Column {
  name: string;
  isSortable?: boolean;
  render: (row: Row) => ComponentChildren;
}

export function useTable(selection: Selection): TableState {
  const search = useThrottled(useParameter("search")[0], THROTTLE_MS);
  const sort = useParameter("sort")[0] || (selection.resource === "events" ? "Last Seen" : "");
  const unhealthy = useParameter("unhealthy")[0] !== "";
  const [offset, setOffset] = useState(0);
  const remote = useWindow(selection, {
    search,
    unhealthy,
    sortBy: sort.replace(/^-/, ""),
    descending: sort.startsWith("-"),
    offset: useThrottled(offset, THROTTLE_MS),
    limit: Math.ceil(Math.max(screen.height, innerHeight) / ROW_HEIGHT) + 3 * STEP,
  });
  return { selection, remote, order: JSON.stringify([selection, search, sort, unhealthy]), setOffset };
}

/** The kind's printer columns. The first one links to the object, and the status follows it. */
function columnsOf(rows: Rows, { resource, namespace }: Selection, isWide: boolean): Column[] {
  const shown = rows.columns
    .map((column, position) => ({ ...column, position }))
    .filter(({ name, priority }) => isWide || priority === 0 || name === "Node");
  const state = ["Status", "Ready"].find((wanted) => shown.some(({ name }) => name === wanted));
  const columns = shown.map(({ name, position }, index): Column => ({
    name,
    // The order is requested by name, and a CRD may give its columns any names.
    isSortable: !name.startsWith("-") && rows.columns.findIndex((other) => other.name === name) === position,
    render: (row) => {
      const text = cellAt(row, position);
      if (index === 0)
        return (
          <a href={objectUrl({ ...row, resource })} title={text}>
            {text || printable(row.name)}
          </a>
        );
      if (text === "Warning") return <Badge tone="warning">{text}</Badge>;
      // A custom resource's column may report a failure that its conditions do not.
      const isGood = /^(Running|Ready|Active|Bound|Completed?|True|[1-9][\d/]*)$/.test(text);
      if (name === state && text)
        return <Badge tone={!row.healthy ? "bad" : isGood ? "good" : "neutral"}>{text}</Badge>;
      return <span title={text}>{text}</span>;
    },
  }));
  if (!namespace && findKind(resource)?.namespaced)
    columns.splice(1, 0, { name: "Namespace", render: (row) => row.namespace });
  const rank = (column: Column): number => (column === columns[0] ? 0 : column.name === state ? 1 : 2);
  return columns.toSorted((a, b) => rank(a) - rank(b));
}

function Heading({ column: { name, isSortable } }: { column: Column }): JSX.Element {
  const [sort, setSort] = useParameter("sort");
  if (!isSortable) return <th>{printable(name)}</th>;
  const direction = sort === name ? "ascending" : sort === `-${name}` ? "descending" : undefined;
  return (
    <th aria-sort={direction}>
      <button onClick={() => setSort(sort === name ? `-${name}` : name)}>
        {printable(name)}
        {direction && (sort === name ? <ArrowUp /> : <ArrowDown />)}
      </button>
    </th>
  );
}

function Grid({
  table: { order, setOffset },
  rows,
  columns,
}: {
  table: TableState;
  rows: Rows;
  columns: Column[];
}): JSX.Element {
  const scroller = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    // A click on a row saves the position for the browser's Back button.
    scroller.current?.scrollTo({ top: (history.state as { top?: number } | null)?.top ?? 0 });
    setOffset(0);
  }, [order, setOffset]);
  const above = Math.min(rows.offset, rows.count);
  return (
    <div
      class="grid"
      ref={scroller}
      onScroll={(event) =>
        setOffset(Math.max(0, Math.floor(event.currentTarget.scrollTop / ROW_HEIGHT / STEP) - 1) * STEP)
      }
    >
      <table aria-rowcount={rows.count + 1}>
        <thead>
          <tr aria-rowindex={1}>
            {columns.map((column, place) => (
              <Heading key={place} column={column} />
            ))}
          </tr>
        </thead>
        <tbody onClick={() => history.replaceState({ top: scroller.current?.scrollTop }, "")}>
          <tr aria-hidden style={{ height: `${above * ROW_HEIGHT}px` }} />
          {rows.rows.map((row, index) => (
            <tr key={`${row.namespace}/${row.name}`} aria-rowindex={above + index + 2}>
              {columns.map((column, place) => (
                <td key={place}>{column.render(row)}</td>
              ))}
            </tr>
          ))}
          <tr aria-hidden style={{ height: `${(rows.count - above - rows.rows.length) * ROW_HEIGHT}px` }} />
        </tbody>
      </table>
    </div>
  );
}

/** `extra` columns follow the name and the status. */
export function Table({ table, extra = [] }: { table: TableState; extra?: Column[] }): JSX.Element {
  const [search, setSearch] = useParameter("search");
  const [unhealthy, setUnhealthy] = useParameter("unhealthy");
  const [wide, setWide] = useParameter("wide");
  const { data, isStale } = table.remote;
  const plural = findKind(table.selection.resource)?.plural ?? "objects";
  return (
    <div class="panel" aria-busy={isStale}>
      <div class="toolbar">
        <SearchField label="Filter by name, status or label" value={search} onInput={setSearch} />
        <Checkbox
          label="Only not ready"
          checked={!!unhealthy}
          onChange={(checked) => setUnhealthy(checked ? "true" : "")}
        />
        <Checkbox label="All columns" checked={!!wide} onChange={(checked) => setWide(checked ? "true" : "")} />
        {data && (
          <span class="muted push">
            {count(data.count)} in total{data.unhealthy > 0 && `, ${count(data.unhealthy)} not ready`}
          </span>
        )}
      </div>
      <Loaded remote={table.remote}>
        {(rows) =>
          rows.count === 0 ? (
            <Empty title={search || unhealthy ? `No ${plural} match the filter` : `No ${plural}`} />
          ) : (
            <Grid
              table={table}
              rows={rows}
              columns={columnsOf(rows, table.selection, !!wide).toSpliced(2, 0, ...extra)}
            />
          )
        }
      </Loaded>
    </div>
  );
}

export function ResourceTable(selection: Selection): JSX.Element {
  return <Table table={useTable(selection)} />;
}
