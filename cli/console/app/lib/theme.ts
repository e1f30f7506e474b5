// The colour scheme, which follows the system until the user chooses one.

import { persistent, Store } from "./store";

export const chosenTheme = persistent("theme");
export const isDark = new Store(false);

const system = matchMedia("(prefers-color-scheme: dark)");

function apply(): void {
  const theme = chosenTheme.get() || (system.matches ? "dark" : "light");
  document.documentElement.style.colorScheme = theme;
  isDark.set(theme === "dark");
}

chosenTheme.subscribe(apply);
system.addEventListener("change", apply);

/** Lets a library add style elements under the content security policy. */
export const styleNonce = document.querySelector<HTMLElement>("link[nonce]")?.nonce ?? "";
