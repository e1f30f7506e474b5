import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { expect } from "@playwright/test";
import { button, card, openShell, sessionToken, tab, variable, xebec } from "../support";
import { STOREFRONT, test } from "./harbour";

for (const [place, flags] of [
  ["on localhost", []],
  ["on a master", ["--remote"]],
] as const) {
  test(`${place}: a link works once, and its session only from the console's origin`, async ({
    page,
    context,
    request,
    signIn,
  }) => {
    const { link, origin } = await signIn(...flags);
    expect(page.url()).not.toContain("code");
    expect(await context.cookies()).toEqual([]);
    const token = await sessionToken(page);
    const authorization = `Bearer ${token}`;
    const status = async (method: string, path: string, headers: Record<string, string>) =>
      (await request.fetch(origin + path, { method, headers })).status();
    const absent = "/api/v1/namespaces/harbour/configmaps/absent";
    expect(await status("GET", absent, {})).toBe(401);
    expect(await status("DELETE", absent, { authorization, origin })).toBe(404);
    expect(await status("DELETE", absent, { authorization })).toBe(403);
    expect(await status("DELETE", absent, { authorization, origin: origin.replace(/\d+$/, "6443") })).toBe(403);
    expect(await status("GET", "/api/v1/namespaces/shop/services/till:80/proxy/", { authorization })).toBe(403);
    expect(await status("POST", "/console/links", { authorization, origin })).toBe(403);
    const upgrade = {
      connection: "upgrade",
      upgrade: "websocket",
      "sec-websocket-version": "13",
      "sec-websocket-key": btoa("0123456789abcdef"),
    };
    expect(await status("GET", "/console/shell", { ...upgrade, origin })).toBe(401);
    expect(
      await status("GET", "/console/shell", { ...upgrade, origin: "null", "sec-websocket-protocol": `token.${token}` }),
    ).toBe(403);

    // The page learns of this only because the server closes its WebSocket.
    await page.getByRole("link", { name: "Pods", exact: true }).click();
    expect(await status("POST", "/console/sign-out", { authorization, origin })).toBe(200);
    await expect(page.getByText("Sign in to Xebec")).toBeVisible();
    expect(await status("GET", absent, { authorization })).toBe(401);
    await page.goto(link);
    await expect(page.getByRole("alert")).toContainText("already used");
  });

  test(`${place}: a viewer is offered no action and cannot write`, async ({ page, request, signIn }) => {
    const { origin, visit } = await signIn(...flags, "--as=vera", "--namespace=harbour");
    await expect(card(page, "Problems")).toContainText("payments");
    await expect(card(page, "Capacity")).toContainText("not allowed");
    await visit(`${STOREFRONT}/yaml`);
    await expect(page.getByText("Read-only")).toBeVisible();
    await expect(page.getByRole("textbox", { name: "YAML" })).toHaveAttribute("aria-readonly", "true");
    await expect(page.getByRole("main").getByRole("button")).toHaveText(["Reload"]);
    await expect(tab(page, "Shell")).toBeHidden();
    await visit(`${STOREFRONT}/shell`);
    await button(page, "Connect").click();
    await expect(page.getByRole("main")).toContainText('User "vera" cannot');
    await visit("/resources/secrets?namespace=harbour");
    await expect(page.getByText("You are not allowed to see this")).toBeVisible();

    const path = `/api/v1/namespaces/harbour/configmaps/${crypto.randomUUID()}`;
    const headers = {
      origin,
      authorization: `Bearer ${await sessionToken(page)}`,
      "impersonate-group": "system:masters",
    };
    expect((await request.delete(origin + path, { headers })).status()).toBe(403);
    const auditLog = () =>
      ["m1", "m2", "m3"].flatMap((master) =>
        readFileSync(`${dirname(variable("KUBECONFIG"))}/../${master}/audit/audit.log`, "utf8").split("\n"),
      );
    await expect.poll(() => auditLog().find((line) => line.includes(path)) ?? "").toContain('"vera"');
    await button(page, "Sign out").click();
    await expect.poll(async () => (await request.get(origin + path, { headers })).status()).toBe(401);
  });
}

test("a session on a master is no API credential, and ends with the token that started it", async ({
  page,
  request,
  signIn,
}) => {
  xebec("create serviceaccount robot -n harbour");
  const server = xebec("config view --minify -o jsonpath={.clusters[0].cluster.server}");
  await signIn(
    "--remote",
    "--kubeconfig=/dev/null",
    `--server=${server}`,
    "--insecure-skip-tls-verify",
    `--token=${xebec("create token robot -n harbour")}`,
  );
  await expect(page.getByRole("banner")).toContainText("system:serviceaccount:harbour:robot");
  await expect(card(page, "Problems")).toContainText("Choose a namespace");
  expect(
    (await request.get(`${server}/api`, { headers: { authorization: `Bearer ${await sessionToken(page)}` } })).status(),
  ).toBe(401);
  expect((await request.post(`${server}/console/links`)).status()).toBe(401);
  xebec("delete serviceaccount robot -n harbour");
  await expect(page.getByText("Sign in to Xebec")).toBeVisible();
});

for (const [place, flags] of [
  ["on localhost", []],
  ["on a master", ["--remote"]],
] as const) {
  test(`${place}: revoking a user closes their shell`, async ({ page, signIn }, { outputDir }) => {
    const kubeconfig = `${outputDir}/ella.yaml`;
    mkdirSync(outputDir, { recursive: true });
    writeFileSync(kubeconfig, xebec("user add ella --role edit -n harbour"));
    const { visit, origin } = await signIn(...flags, `--kubeconfig=${kubeconfig}`);
    await visit(`${STOREFRONT}/shell`);
    const headers = { authorization: `Bearer ${await sessionToken(page)}` };
    const opening = page.waitForEvent("websocket", (socket) => socket.url().endsWith("/shell"));
    await openShell(page);
    const shell = await opening;
    const start = Date.now();
    xebec("user revoke ella");
    await expect.poll(() => shell.isClosed(), { intervals: [20] }).toBe(true);
    console.log(`the shell closed ${Date.now() - start} ms after \`user revoke\` started`);
    const status = async () =>
      (await page.request.get(`${origin}/api/v1/namespaces/harbour/pods`, { headers })).status();
    await expect.poll(status).toBe(401);
    if (flags.length > 0) await expect(page.getByText("Sign in to Xebec")).toBeVisible();
  });
}

test("the masters reserve the console's port, so that no pod gets its origin", async () => {
  await expect.poll(() => xebec("get endpointslice kubernetes -o jsonpath={.metadata.annotations}")).toContain("6480");
});
