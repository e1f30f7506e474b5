// Provides the namespace `harbour`, with a healthy and a crashing application.

import { test as base, xebec } from "../support";

export const STOREFRONT = "/resources/deployments.apps/harbour/storefront";

export const test = base.extend<object, { harbour: undefined }>({
  harbour: [
    // eslint-disable-next-line no-empty-pattern -- Playwright reads a fixture's dependencies from this pattern.
    async ({}, use) => {
      xebec("apply -f tests/cluster/objects.yaml");
      xebec("rollout status -n harbour deployment/storefront");
      await use(undefined);
      xebec("delete --ignore-not-found namespace/harbour crd/crates.harbour.example node/dinghy");
    },
    { scope: "worker", auto: true },
  ],
});
