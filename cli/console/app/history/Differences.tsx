// The changed fields of a history entry or an undo.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Difference } from "../api/operations";
import { printable } from "../lib/format";

const SHOWN_FIELDS = 6;
const SHOWN_CHARACTERS = 600;

function side({ lines }: Difference, sign: string): string {
  return printable(lines.filter((line) => line.startsWith(sign)).join("\n"));
}

export function Differences({ changes }: { changes: Difference[] }): JSX.Element | null {
  const [showsAll, showAll] = useState(false);
  if (changes.length === 0) return null;
  const fields = changes.map((change) => ({ ...change, removed: side(change, "-"), added: side(change, "+") }));
  const isLong =
    fields.length > SHOWN_FIELDS ||
    fields.some(({ removed, added }) => Math.max(removed.length, added.length) > SHOWN_CHARACTERS);
  const length = showsAll ? undefined : SHOWN_CHARACTERS;
  return (
    <div class="differences">
      {fields.slice(0, showsAll ? undefined : SHOWN_FIELDS).map(({ path, operation, secret, removed, added }) => (
        <div key={path}>
          {printable(path)} {secret && <span class="muted">{operation} (its value is not shown)</span>}
          {removed && <del class="bad">{removed.slice(0, length)}</del>}
          {added && <ins class="good">{added.slice(0, length)}</ins>}
        </div>
      ))}
      {isLong && !showsAll && (
        <button class="quiet" onClick={() => showAll(true)}>
          Show the whole difference
        </button>
      )}
    </div>
  );
}
