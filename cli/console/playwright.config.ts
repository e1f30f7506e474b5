// `unit` needs nothing, and `sign-in` starts its own servers. The other projects need a cluster: see docs/internals/console.md.

import { existsSync } from "node:fs";
import { defineConfig } from "@playwright/test";

const chromium = (process.env.PATH ?? "")
  .split(":")
  .map((directory) => `${directory}/chromium`)
  .find(existsSync);

export default defineConfig({
  projects: ["unit", "cluster", "failover", "scale", "sign-in"].map((name) => ({
    name,
    testDir: `tests/${name}`,
    outputDir: `../../target/console/${name}`,
  })),
  grep: process.env.KUBERNETES_BIN ? /@kubernetes/ : undefined,
  workers: 1,
  forbidOnly: true,
  reporter: "list",
  maxFailures: 4,
  // Generous, because other tests run at the same time.
  timeout: 300_000,
  expect: { timeout: 60_000 },
  use: {
    actionTimeout: 60_000,
    viewport: { width: 1440, height: 900 },
    screenshot: "only-on-failure",
    // A master's certificate is from the cluster's own CA.
    ignoreHTTPSErrors: true,
    launchOptions: {
      executablePath: process.env.CHROMIUM ?? chromium,
      args: ["--disable-gpu", "--disable-quic", "--no-proxy-server"],
    },
  },
});
