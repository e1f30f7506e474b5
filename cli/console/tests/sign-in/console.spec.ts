// Signing in to the masters' console at the provider.

import { expect } from "@playwright/test";
import { button, sessionToken } from "../support";
import { CLAIM_FLAGS, enterPassword } from "./pages";
import { CLIENT_SECRET, type Issuer } from "./provider";
import { test, type Servers } from "./servers";

const SIGN_IN = "Sign in with 127.0.0.1";

/** Returns the console's origin. */
async function start(servers: Servers, issuer: Issuer, name: string, flags = issuer.flags()) {
  const master = await servers.master(name, [...flags, ...CLAIM_FLAGS, "--console-listen=127.0.0.1:0"]);
  await master.prints(/fetched the keys/);
  return `https://${await master.prints(/(?<=serving the web console.*address=)\S+/)}`;
}

test("a session outlives its ID tokens on all masters, until the account is disabled", async ({
  servers,
  issuer,
  page,
}, { outputDir }) => {
  const origin = await start(servers, issuer, "m1");
  const second = await start(servers, issuer, "m2");
  await servers.admin("create clusterrolebinding crew --clusterrole=view --group=oidc:crew");
  await servers.admin("create configmap menu");
  issuer.configure(`${origin}/sign-in`);
  issuer.idTokenSeconds = 12;
  await page.goto(`${origin}/resources/configmaps`);
  await expect(button(page, SIGN_IN)).toBeVisible();
  await page.screenshot({ path: `${outputDir}/signed-out.png` });
  await button(page, SIGN_IN).click();
  await enterPassword(page, "jane");
  await expect(page.getByText("jane@example.com")).toBeVisible();
  await expect(page.getByRole("link", { name: "menu" })).toBeVisible();
  expect(page.url()).toBe(`${origin}/resources/configmaps`);

  const headers = { authorization: `Bearer ${await sessionToken(page)}` };
  const onSecond = async (kind: string) => (await page.request.get(`${second}/api/v1/${kind}`, { headers })).status();
  await expect(async () => {
    expect([await onSecond("configmaps"), await onSecond("secrets")]).toEqual([200, 403]);
    expect(issuer.count("refresh_token")).toBeGreaterThan(1);
  }).toPass({ intervals: [100], timeout: 120_000 });
  expect(issuer.count("invalid_grant")).toBe(0);
  // A new watch, on the WebSocket that the first ID token opened.
  await servers.admin("create deployment galley --image=none --replicas=0");
  await page.getByRole("link", { name: "Applications" }).click();
  await expect(page.getByRole("link", { name: "galley" })).toBeVisible();

  issuer.disabledAccounts.add("jane");
  await expect(button(page, SIGN_IN)).toBeVisible();
  await expect.poll(() => onSecond("configmaps")).toBe(401);
});

test("a failed sign-in says why, and the next one works", async ({ servers, issuer, page, context }) => {
  const secret = `--console-client-secret-file=${servers.write("secret", `${CLIENT_SECRET}\n`)}`;
  const origin = await start(servers, issuer, "m1", [...issuer.flags("confidential"), secret]);
  issuer.configure(`${origin}/sign-in`);
  const atProvider = async () => {
    await context.clearCookies();
    await button(page, SIGN_IN).click();
    await expect(button(page, "Sign-in")).toBeVisible();
  };
  await page.goto(origin);
  await atProvider();
  await page.goto(`${origin}/sign-in?code=other&state=other`);
  await expect(page.getByRole("alert")).toContainText("not started in this tab");
  await atProvider();
  await page.getByRole("link", { name: "Cancel" }).click();
  await expect(page.getByRole("alert")).toContainText("End-User aborted");
  await atProvider();
  await enterPassword(page, "unverified");
  await expect(page.getByRole("alert")).toContainText("has not verified the email address");
  await atProvider();
  await enterPassword(page, "omar");
  await expect(page.getByText("omar@example.com")).toBeVisible();
  await button(page, "Sign out").click();
  await expect(button(page, SIGN_IN)).toBeVisible();
});
