import { expect } from "@playwright/test";
import { card, sessionToken, test, variable, xebec } from "../support";

test("the console outlives the leader that it is connected to", async ({ page, context, request, signIn }) => {
  const remote = await signIn("--remote");
  const authorization = `Bearer ${await sessionToken(page)}`;
  const onFirstMaster = await context.newPage();
  await onFirstMaster.goto(`${remote.origin}/resources/nodes`);
  await expect(onFirstMaster.getByRole("table")).toContainText("w1");

  if (!/Leader: +m1/.test(xebec("cluster status"))) xebec("cluster transfer-leader m1");
  const local = await signIn();
  await local.visit("/masters");
  await expect(page.getByRole("main")).toContainText("Leader");
  await expect(card(page, "m2")).toContainText(/Lag in log entries\d/);
  process.kill(Number(variable("FIRST_MASTER_PID")), "SIGKILL");

  await expect(card(page, "m1")).toContainText("Unreachable");
  await expect(page.getByRole("main")).toContainText(/m[23]Leader/);
  xebec("create namespace after-failover");
  await expect(page.getByLabel("Namespace")).toContainText("after-failover");
  xebec("delete namespace after-failover");
  await expect(page.getByText("Disconnected")).toBeHidden();

  // The dead master's own page keeps its rows and says that they are old. Its session is valid on the others.
  await expect(onFirstMaster.getByRole("alert")).toContainText("Disconnected");
  await expect(onFirstMaster.getByRole("table")).toContainText("w1");
  await expect(
    await request.get(`${variable("SECOND_MASTER_CONSOLE")}/api/v1/nodes`, { headers: { authorization } }),
  ).toBeOK();
});

test("a server that stops answering is noticed, and so is its return", async ({ page, signIn }) => {
  const local = await signIn();
  await expect(card(page, "Problems")).toContainText("master m1 is unreachable");
  local.process.kill("SIGSTOP");
  await expect(page.getByText("Disconnected")).toBeVisible();
  local.process.kill("SIGCONT");
  await expect(page.getByText("Disconnected")).toBeHidden();
});
