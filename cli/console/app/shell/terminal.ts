// Sets up xterm.js under the content security policy. Loaded on demand.

import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";

/**
 * xterm.js adds style elements and attributes, has no option for a nonce, and applies `documentOverride` only in part.
 * This admits styles on elements that a script creates, and none in markup.
 */
function admitStyles(nonce: string): void {
  function setAttribute(this: HTMLElement, name: string, value: string): void {
    if (name === "style") this.style.cssText = value;
    else Element.prototype.setAttribute.call(this, name, value);
  }
  function createElement(tag: string): HTMLElement {
    const element = document.createElementNS("http://www.w3.org/1999/xhtml", tag.toLowerCase());
    if (tag === "style") element.nonce = nonce;
    if (tag === "span") element.setAttribute = setAttribute;
    return element;
  }
  Object.assign(document, { createElement });
}

/** Shift+Tab leaves the terminal. Ctrl+V pastes and Ctrl+C copies a selection, unless a Command key does that. */
function isForBrowser({ key, shiftKey, ctrlKey, altKey }: KeyboardEvent, terminal: Terminal): boolean {
  if (key === "Tab") return shiftKey;
  if (!ctrlKey || altKey || navigator.userAgent.includes("Mac")) return false;
  return key === "v" || (key === "c" && terminal.hasSelection());
}

export function createTerminal(element: HTMLElement, nonce: string): Terminal {
  admitStyles(nonce);
  const { fontFamily, color, backgroundColor } = getComputedStyle(element);
  const terminal = new Terminal({
    fontFamily,
    fontSize: 13,
    scrollback: 5000,
    minimumContrastRatio: 4.5,
    theme: { foreground: color, background: backgroundColor },
  });
  // A container's output must not create links (OSC 8).
  terminal.parser.registerOscHandler(8, () => true);
  terminal.attachCustomKeyEventHandler((event) => !isForBrowser(event, terminal));
  // The next Ctrl+C interrupts again.
  element.addEventListener("copy", () => terminal.clearSelection());
  const fit = new FitAddon();
  const resizes = new ResizeObserver(() => {
    if (element.clientWidth > 0) fit.fit();
  });
  terminal.loadAddon(fit);
  terminal.loadAddon({ activate: () => resizes.observe(element), dispose: () => resizes.disconnect() });
  terminal.open(element);
  fit.fit();
  terminal.focus();
  return terminal;
}
