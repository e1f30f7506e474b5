// Requests to the console's server, and the session token that they carry.

import { persistent } from "../lib/store";

/** Longer than the server's own limit. */
const TIMEOUT_MS = 100_000;

export const token = persistent("token");

export interface Status {
  code: number;
  message: string;
}

export class ApiError extends Error {
  readonly code: number;

  constructor({ code, message }: Status) {
    super(message);
    this.code = code;
  }

  static from(error: unknown): ApiError {
    if (error instanceof ApiError) return error;
    return new ApiError({ code: 400, message: error instanceof Error ? error.message : String(error) });
  }

  static unreachable(): ApiError {
    return new ApiError({ code: 503, message: "the console's server does not answer" });
  }

  get isOutage(): boolean {
    return this.code > 500;
  }

  get retryMs(): number {
    return this.code >= 429 || this.code === 401 ? 1500 : 15_000;
  }
}

/** A PATCH is a JSON merge patch. A string is sent as it is. */
export async function send(
  method: string,
  path: string,
  body?: object | string,
  signal?: AbortSignal,
): Promise<Response> {
  const contentType = method === "PATCH" ? "application/merge-patch+json" : "application/json";
  const response = await fetch(path, {
    method,
    headers: { authorization: `Bearer ${token.get()}`, "content-type": contentType },
    body: typeof body === "object" ? JSON.stringify(body) : body,
    signal: AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])]),
  }).catch(() => {
    throw ApiError.unreachable();
  });
  if (response.ok) return response;
  const status = (await response.json().catch(() => ({}))) as Partial<Status>;
  throw new ApiError({ code: response.status, message: status.message ?? `HTTP status ${response.status}` });
}

export async function post<T>(path: string, body: object | string, signal?: AbortSignal): Promise<T> {
  return (await send("POST", path, body, signal)).json() as Promise<T>;
}

/** Forgets a token whose session has ended. Any other 401 may only mean that a kubeconfig's token needs a refresh. */
export async function checkSession(): Promise<void> {
  const checked = token.get();
  try {
    if (checked) await post("/console/call", { operation: "session" });
  } catch (error) {
    if (ApiError.from(error).code === 401 && token.get() === checked) token.set("");
  }
}

/** Returns why the link did not work, if there is one and it did not. */
export async function signInWithLink(): Promise<string | undefined> {
  const code = new URLSearchParams(location.hash.slice(1)).get("code");
  if (!code) return undefined;
  history.replaceState(null, "", location.pathname + location.search);
  try {
    token.set((await post<{ token: string }>("/console/sign-in", { code })).token);
    return undefined;
  } catch (error) {
    const failure = ApiError.from(error);
    return failure.code === 401 ? "This link was already used, or has expired." : failure.message;
  }
}

/** The token is forgotten even if the server cannot be told. */
export async function signOut(): Promise<void> {
  const ended = post("/console/sign-out", {});
  token.set("");
  await ended;
}
