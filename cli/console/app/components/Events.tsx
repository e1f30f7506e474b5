// The newest events of a selection.

import type { JSX } from "preact";
import { referenceTo } from "../api/kinds";
import type { ClusterEvent } from "../api/objects";
import { cell, useWindow, type Row, type Rows } from "../api/window";
import { fieldSelector } from "../lib/selectors";
import { objectUrl } from "../lib/urls";
import { Badge, Card } from "./basics";
import { Loaded } from "./states";

function Entry({ rows, row, showsObject }: { rows: Rows; row: Row<ClusterEvent>; showsObject: boolean }): JSX.Element {
  const { type, involvedObject } = row.object;
  const target = showsObject && referenceTo(involvedObject, row.namespace);
  return (
    <li>
      <Badge tone={type === "Warning" ? "warning" : "neutral"}>{cell(rows, row, "Reason")}</Badge>
      <p class="grow">
        {target && <a href={objectUrl(target)}>{cell(rows, row, "Object")}</a>} {cell(rows, row, "Message")}
      </p>
      <span class="muted">{cell(rows, row, "Last Seen").replace(/^\d\w+/, "$& ago")}</span>
    </li>
  );
}

export function Events({
  title,
  namespace,
  fields,
}: {
  title: string;
  namespace: string;
  fields: Record<string, string>;
}): JSX.Element {
  const events = useWindow<ClusterEvent>(
    { resource: "events", namespace, fieldSelector: fieldSelector(fields) },
    { sortBy: "Last Seen", limit: 10, includeObject: "Object" },
  );
  return (
    <Card title={title}>
      <Loaded remote={events}>
        {(rows) =>
          rows.count === 0 ? (
            <p class="muted">None in the last hour.</p>
          ) : (
            <ul class="list">
              {rows.rows.map((row) => (
                <Entry
                  key={row.object.metadata.uid}
                  rows={rows}
                  row={row}
                  showsObject={!fields["involvedObject.name"]}
                />
              ))}
            </ul>
          )
        }
      </Loaded>
    </Card>
  );
}
