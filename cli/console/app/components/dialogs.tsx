// Modal dialogs, and buttons that act after a confirmation.

import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useTask } from "../api/remote";
import { printable } from "../lib/format";
import { Alert } from "./states";

export function Dialog({
  title,
  onClose,
  children,
}: {
  title: string;
  onClose: () => void;
  children: ComponentChildren;
}): JSX.Element {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    // Closing returns the focus to where it was.
    return () => dialog?.close();
  }, []);
  return (
    <dialog ref={element} aria-label={title} onCancel={onClose}>
      <div class="stack">
        <h2>{printable(title)}</h2>
        {children}
      </div>
    </dialog>
  );
}

interface ActionProps {
  label: string;
  icon?: JSX.Element;
  question: string;
  isDestructive?: boolean;
  /** Receives the values of the fields among `children`. */
  act: (fields: FormData) => Promise<unknown>;
  children: ComponentChildren;
}

function Confirmation({
  label,
  question,
  isDestructive,
  act,
  children,
  onClose,
}: ActionProps & { onClose: () => void }): JSX.Element {
  const task = useTask();
  return (
    <Dialog title={question} onClose={onClose}>
      <form
        class="stack"
        onSubmit={(event) => {
          event.preventDefault();
          task.run(() => act(new FormData(event.currentTarget)).then(onClose));
        }}
      >
        {children}
        <Alert message={task.error?.message} />
        <div class="row end">
          <button type="button" onClick={onClose}>
            Cancel
          </button>
          <button class={isDestructive ? "danger" : "primary"} disabled={task.isRunning}>
            {label}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

export function Action(props: ActionProps): JSX.Element {
  // What the user confirms is what was asked, even if the object changes meanwhile.
  const [asked, setAsked] = useState<ActionProps>();
  return (
    <>
      <button onClick={() => setAsked(props)}>
        {props.icon}
        {props.label}
      </button>
      {asked && <Confirmation {...asked} onClose={() => setAsked(undefined)} />}
    </>
  );
}
