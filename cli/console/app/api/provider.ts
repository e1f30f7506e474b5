// Signs in at the cluster's OpenID Connect provider. The provider's tokens stay on the masters.

import { ApiError, post, token } from "./http";

const ENDPOINT = "/console/provider";
const STORAGE_KEY = "sign-in";

/** Kept by this tab while it is at the provider. */
interface Pending {
  attempt: { state: string };
  returnTo: string;
}

export function issuer(signal: AbortSignal): Promise<string | null> {
  return post(ENDPOINT, { step: "issuer" }, signal);
}

export async function goToProvider(): Promise<void> {
  const { url, attempt } = await post<{ url: string } & Pick<Pending, "attempt">>(ENDPOINT, { step: "begin" });
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ attempt, returnTo: location.href } satisfies Pending));
  location.assign(url);
}

/** Returns why the sign-in failed, if the browser comes from the provider and it did. */
export async function returnFromProvider(): Promise<string | undefined> {
  if (location.pathname !== "/sign-in") return undefined;
  const query = new URLSearchParams(location.search);
  const pending = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "null") as Pending | null;
  sessionStorage.removeItem(STORAGE_KEY);
  history.replaceState(null, "", pending?.returnTo ?? "/");
  if (query.size === 0) return undefined;
  if (pending?.attempt.state !== query.get("state")) return "This sign-in was not started in this tab. Try again.";
  const code = query.get("code");
  if (!code) return `The provider refused: ${query.get("error_description") ?? query.get("error") ?? "no reason"}`;
  try {
    token.set((await post<{ token: string }>(ENDPOINT, { step: "finish", attempt: pending.attempt, code })).token);
    return undefined;
  } catch (error) {
    return ApiError.from(error).message;
  }
}
