import { expect } from "@playwright/test";
import { button, card, confirm, openShell, tab, xebec } from "../support";
import { STOREFRONT, test } from "./harbour";

test("Home leads from the sentences of xebec why to the crashing pod and its log", async ({ page, signIn }) => {
  await signIn();
  const problems = card(page, "Problems");
  await expect(problems).toContainText("DATABASE_URL is not set");
  for (const sentence of xebec("why ingress/public -n harbour").replace(/^\S+/, "").split("\n")) {
    await expect(problems).toContainText(sentence.replaceAll("`", ""));
  }
  await expect(card(page, "Backups").getByRole("listitem")).toHaveCount(3);
  await expect(card(page, "Certificates")).toContainText("valid");
  await problems.getByRole("link", { name: "Deployment payments" }).click();
  await card(page, "Topology").getByRole("link", { name: "payments-" }).click();
  await expect(card(page, "Containers")).toContainText(/Error|CrashLoopBackOff/);
  await tab(page, "Logs").click();
  await expect(page.getByRole("log")).toContainText("fatal: DATABASE_URL is not set");
});

test("logs are merged, followed and searched, and stay text", async ({ page, signIn }) => {
  const { visit } = await signIn("--remote");
  await visit(`${STOREFRONT}/logs`);
  const log = page.getByRole("log");
  await expect(log.getByText("<img src=x onerror=alert(1)> ␛]0;title␇ red")).toHaveCount(2);
  const orders = await log.getByText("served order").count();
  await expect.poll(() => log.getByText("served order").count()).toBeGreaterThan(orders + 2);
  await page.getByLabel("Search the logs").fill("STARTED");
  await expect(page).toHaveURL(/search=STARTED/);
  await page.reload();
  await expect(log.locator("> div")).toHaveText([/started on storefront-/, /started on storefront-/]);
});

test("a large log with one huge line is shown to its end, without gaps", async ({ page, signIn }) => {
  const script = "printf '%02000d\\n' $(seq 500); printf '%02000000d\\n' 0; echo the end";
  const containers = [{ name: "c", image: "localhost/busybox:1", command: ["sh", "-c", script] }];
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "verbose" },
    spec: { containers, restartPolicy: "Never" },
  };
  xebec("create -n harbour -f -", JSON.stringify(pod));
  xebec("wait -n harbour pod/verbose --for=jsonpath={.status.phase}=Succeeded --timeout=120s");
  const { visit } = await signIn();
  await visit("/resources/pods/harbour/verbose/logs?search=end");
  await expect(page.getByRole("log")).toContainText("the end");
  await expect(page.getByText("1 of 502 lines")).toBeVisible();
});

for (const flags of [[], ["--remote"]]) {
  test(`a shell runs commands and reports its end ${flags.join()}`, async ({ page, signIn }) => {
    const { visit } = await signIn(...flags);
    await visit(STOREFRONT);
    await tab(page, "Shell").click();
    const screen = await openShell(page);
    await page.keyboard.type("printf '\\033[38;2;255;200;0m%s\\033[0m\\n' é$((6 * 7))\n");
    await expect(screen.getByText("42").last()).toHaveCSS("color", "rgb(255, 200, 0)");
    await expect(screen).toContainText("é42");

    await tab(page, "Logs").click();
    await expect(screen).toBeHidden();
    await tab(page, "Shell").click();
    await screen.getByText("42").last().dblclick({ force: true });
    await page.keyboard.press("Control+c");
    await page.keyboard.type("echo pasted-");
    await page.keyboard.press("Control+v");
    await page.keyboard.press("Enter");
    await expect(screen).toContainText("pasted-é42");
    await page.keyboard.type("exit 7\n");
    await expect(page.getByText("The shell exited with code 7.")).toBeVisible();
  });
}

test("the diagram and the rollout follow a scale, a restart, a bad image and a rollback", async ({ page, signIn }) => {
  const { visit } = await signIn();
  await visit(STOREFRONT);
  const topology = card(page, "Topology");
  const rollout = card(page, "Rollout");
  await expect(topology.getByRole("listitem")).toContainText(["public", "Service", "Deployment", "2 healthy pods"]);
  await expect(card(page, "Memory")).toContainText(/\d [KM]iB/);
  await expect(card(page, "CPU").locator("canvas")).toBeVisible();

  await button(page, "Scale").click();
  await page.getByLabel("Replicas").fill("1");
  await confirm(page, "Scale");
  await expect(topology).toContainText("1 healthy pod");
  await button(page, "Restart").click();
  await confirm(page, "Restart");
  await expect(rollout).toContainText(/Complete.*Revision 2/);

  const containers = [{ name: "web", image: "localhost/absent:2", imagePullPolicy: "Never" }];
  xebec(
    `patch -n harbour deployment/storefront -p ${JSON.stringify({ spec: { template: { spec: { containers } } } })}`,
  );
  await expect(topology).toContainText("ErrImageNeverPull");
  await expect(rollout).toContainText(/In progress.*Revision 3/);
  await button(rollout.getByRole("listitem").filter({ hasText: "Revision 2" }), "Roll back").click();
  await confirm(page, "Roll back");
  await expect(rollout).toContainText(/Complete.*Revision 4localhost\/busybox:1/);

  await topology.getByRole("button", { name: "1 healthy pod" }).click();
  await expect(topology.getByRole("link", { name: "storefront-" })).toHaveCount(1);
  await topology.getByRole("link", { name: "storefront-" }).click();
  await button(page, "Delete").click();
  await confirm(page, "Delete");
  await expect(page.getByText("This Pod was deleted")).toBeVisible();
});
