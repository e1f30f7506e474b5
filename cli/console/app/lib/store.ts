// Values that several components show.

import { useLayoutEffect, useState } from "preact/hooks";

export class Store<T> {
  private readonly listeners = new Set<(value: T) => void>();

  constructor(private value: T) {}

  get(): T {
    return this.value;
  }

  set(value: T): void {
    if (value === this.value) return;
    this.value = value;
    for (const listener of this.listeners) listener(value);
  }

  /** Calls `listener` now and after each change. Returns the function that ends this. */
  subscribe(listener: (value: T) => void): () => void {
    this.listeners.add(listener);
    listener(this.value);
    return () => this.listeners.delete(listener);
  }
}

export function useStore<T>(store: Store<T>): T {
  const [value, setValue] = useState(store.get());
  useLayoutEffect(() => store.subscribe(setValue), [store]);
  return value;
}

/** A string that survives a reload, and that all tabs of this origin share. */
export function persistent(key: string): Store<string> {
  const store = new Store(localStorage.getItem(key) ?? "");
  store.subscribe((value) => localStorage.setItem(key, value));
  addEventListener("storage", () => store.set(localStorage.getItem(key) ?? ""));
  return store;
}
