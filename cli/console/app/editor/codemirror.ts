// Sets up CodeMirror for YAML. Loaded on demand.

import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { yaml } from "@codemirror/lang-yaml";
import { syntaxHighlighting } from "@codemirror/language";
import { unifiedMergeView } from "@codemirror/merge";
import { searchKeymap } from "@codemirror/search";
import { EditorState } from "@codemirror/state";
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from "@codemirror/view";
import { classHighlighter } from "@lezer/highlight";

export interface EditorOptions {
  text: string;
  /** Shows how `text` differs from this. */
  original?: string;
  /** Without it, the text is read-only. */
  onChange?: (text: string) => void;
}

export function createEditor(
  parent: HTMLElement,
  nonce: string,
  { text, original, onChange }: EditorOptions,
): EditorView {
  const extensions = [
    EditorView.cspNonce.of(nonce),
    EditorView.contentAttributes.of({ "aria-label": original ? "Changes" : "YAML", tabindex: "0" }),
    EditorView.updateListener.of((update) => {
      if (update.docChanged) onChange?.(update.state.doc.toString());
    }),
    EditorState.readOnly.of(!onChange),
    keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
    history(),
    lineNumbers(),
    highlightSpecialChars(),
    yaml(),
    syntaxHighlighting(classHighlighter),
    original ? unifiedMergeView({ original, mergeControls: false, collapseUnchanged: { margin: 4 } }) : [],
  ];
  return new EditorView({ parent, doc: text, extensions });
}
