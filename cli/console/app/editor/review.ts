// The requests of an edit: read the object, try the change as a dry run, and apply what was reviewed.

import { ApiError, send } from "../api/http";
import type { Manifest } from "./manifest";

/** The status of a busy object can change between reading and patching it. */
const ATTEMPTS = 4;

export interface Draft {
  opened: Manifest;
  text: string;
}
export interface Review {
  draft: Draft;
  before: Manifest;
  after: Manifest;
  warning: string | null;
  isApplied: boolean;
}

export async function readManifest(path: string): Promise<Manifest> {
  const { fromJson } = await import("./manifest");
  return fromJson(await (await send("GET", path)).text());
}

/** Applies the draft if the object is still the one that was `reviewed`. Otherwise this is a dry run, for a new review. */
export async function submit(path: string, draft: Draft, reviewed?: Review): Promise<Review> {
  const { fromJson, mergePatch } = await import("./manifest");
  for (let attempt = 1; ; attempt++) {
    const before = await readManifest(path);
    const isApplied = before.content === reviewed?.before.content;
    const patch = mergePatch(draft.opened.yaml, draft.text, before.resourceVersion);
    try {
      const response = await send("PATCH", `${path}?fieldValidation=Strict${isApplied ? "" : "&dryRun=All"}`, patch);
      return {
        draft,
        before,
        after: fromJson(await response.text()),
        warning: response.headers.get("warning"),
        isApplied,
      };
    } catch (error) {
      if (ApiError.from(error).code !== 409 || attempt === ATTEMPTS) throw error;
    }
  }
}
