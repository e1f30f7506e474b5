// The YAML of an object, with a review of each change before it is applied.

import type { JSX } from "preact";
import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { token } from "../api/http";
import { objectPath } from "../api/kinds";
import type { Reference } from "../api/objects";
import { useAllowed } from "../api/permissions";
import { useLoad, useTask } from "../api/remote";
import { Alert, Empty, Loaded } from "../components/states";
import { printable } from "../lib/format";
import { styleNonce } from "../lib/theme";
import type { EditorOptions } from "./codemirror";
import type { Manifest } from "./manifest";
import { readManifest, submit, type Draft, type Review } from "./review";

/** Unapplied edits by UID, which survive a look at another view. */
const drafts = new Map<string, Draft>();
token.subscribe(() => drafts.clear());
addEventListener("beforeunload", (event) => {
  if (drafts.size > 0) event.preventDefault();
});

const loadEditor = (): Promise<typeof import("./codemirror")> => import("./codemirror");

function Code({ text, original, onChange, hidden }: EditorOptions & { hidden?: boolean }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const { data: library, error } = useLoad(loadEditor);
  useEffect(() => {
    const view = element.current && library?.createEditor(element.current, styleNonce, { text, original, onChange });
    return () => view?.destroy();
  }, [library, text, original, onChange]);
  return (
    <>
      <Alert message={error?.message} />
      <div class="code" ref={element} hidden={hidden} />
    </>
  );
}

function Changes({ review: { before, after, warning }, opened }: { review: Review; opened: Manifest }): JSX.Element {
  return (
    <>
      {before.content !== opened.content && (
        <p class="notice warning" role="alert">
          The object has changed since you opened it. Check what your edit does to its current version.
        </p>
      )}
      {warning && <p class="notice warning">{printable(warning.replaceAll("299 - ", ""))}</p>}
      {before.yaml === after.yaml ? (
        <Empty title="This edit changes nothing">The cluster ignores the status, and fills in defaults.</Empty>
      ) : (
        <Code text={after.yaml} original={before.yaml} />
      )}
    </>
  );
}

interface FormProps {
  path: string;
  uid: string;
  start: Draft;
  mayEdit: boolean;
  note: string;
  restart: (from: Manifest, note: string) => void;
}

function Form({ path, uid, start, mayEdit, note, restart }: FormProps): JSX.Element {
  const { opened } = start;
  const [text, setText] = useState(start.text);
  const [review, setReview] = useState<Review>();
  const task = useTask();
  const onChange = useCallback(
    (edited: string) => {
      setText(edited);
      if (edited === opened.yaml) drafts.delete(uid);
      else drafts.set(uid, { opened, text: edited });
    },
    [uid, opened],
  );
  async function advance(): Promise<void> {
    const result = await submit(path, review?.draft ?? { opened, text }, review);
    if (result.isApplied) restart(result.after, "Applied.");
    else setReview(result);
  }
  function onAdvance(event: MouseEvent): void {
    // The second half of a double click must not skip the review.
    if (event.detail < 2) task.run(advance);
  }
  const isEdited = text !== opened.yaml;
  return (
    <div class="panel fill">
      <div class="toolbar">
        <span class="muted grow" role="status">
          {!mayEdit
            ? "Read-only: you may not change this object."
            : review
              ? "The result of a dry run. Nothing is applied yet."
              : isEdited
                ? "Edited"
                : note}
        </span>
        {review ? (
          <button onClick={() => setReview(undefined)}>Back</button>
        ) : (
          <button onClick={() => task.run(async () => restart(await readManifest(path), ""))}>
            {isEdited ? "Discard" : "Reload"}
          </button>
        )}
        {mayEdit && (
          <button class="primary" disabled={!isEdited || task.isRunning} onClick={onAdvance}>
            {review ? "Apply" : "Review changes"}
          </button>
        )}
      </div>
      <Alert message={task.error?.message} />
      {review && <Changes review={review} opened={opened} />}
      <Code text={start.text} onChange={mayEdit ? onChange : undefined} hidden={!!review} />
    </div>
  );
}

export function Editor({ target, uid }: { target: Reference; uid: string }): JSX.Element {
  const path = objectPath(target);
  const mayEdit = useAllowed("patch", target);
  const loaded = useLoad(useCallback(() => readManifest(path), [path]));
  const [round, setRound] = useState({ number: 0, note: "", draft: drafts.get(uid) });
  function restart(opened: Manifest, note: string): void {
    drafts.delete(uid);
    setRound({ number: round.number + 1, note, draft: { opened, text: opened.yaml } });
  }
  return (
    <Loaded remote={mayEdit === undefined ? { error: loaded.error } : loaded}>
      {(opened) => (
        <Form
          key={round.number}
          path={path}
          uid={uid}
          start={round.draft ?? { opened, text: opened.yaml }}
          mayEdit={!!mayEdit}
          note={round.note}
          restart={restart}
        />
      )}
    </Loaded>
  );
}
