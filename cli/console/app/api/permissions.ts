// Asks the API what the user may do, so that the console offers only that.

import { useCallback } from "preact/hooks";
import { post } from "./http";
import type { Reference } from "./objects";
import { useLoad } from "./remote";

/** Returns `undefined` until the answer is known. */
export function useAllowed(verb: string, target: Reference, subresource = ""): boolean | undefined {
  const [resource, ...group] = target.resource.split(".");
  const review = JSON.stringify({
    apiVersion: "authorization.k8s.io/v1",
    kind: "SelfSubjectAccessReview",
    spec: { resourceAttributes: { ...target, resource, group: group.join("."), verb, subresource } },
  });
  const load = useCallback(
    () => post<{ status: { allowed: boolean } }>("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", review),
    [review],
  );
  return useLoad(load).data?.status.allowed;
}

export async function userName(): Promise<string> {
  const review = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const { status } = await post<{ status: { userInfo: { username: string } } }>(
    "/apis/authentication.k8s.io/v1/selfsubjectreviews",
    review,
  );
  return status.userInfo.username;
}
