import { expect } from "@playwright/test";
import { button, confirm, xebec } from "../support";
import { test } from "./harbour";

test("nodes show their load and pods, and the join command has a real token", async ({ page, signIn }) => {
  const { visit } = await signIn();
  await visit("/resources/nodes");
  const node = xebec("get pod visitor -n shop -o jsonpath={.spec.nodeName}");
  const row = page.getByRole("row").filter({ hasText: node });
  await expect(row).toContainText(/Ready[1-9]\d* of \d+/);
  await expect(row.getByRole("meter")).toHaveCount(4);
  await button(page, "Add a worker").click();
  await button(page, "Create the command").click();
  const command = await page.getByRole("dialog").locator("code").innerText();
  const [, id = "none"] =
    /^XEBEC_TOKEN=XB1\w+::(\w+)\.\S+ xebec install agent --server https:\S+:6443$/.exec(command) ?? [];
  expect(xebec("token list")).toMatch(new RegExp(`${id} +agent`));
  xebec(`token delete ${id}`);
  await confirm(page, "Close");
  await row.getByRole("link").click();
  await expect(page.getByRole("table")).toContainText("visitor");
});

test("a drain asks before it evicts a bare pod, and waits for a disruption budget", async ({ page, signIn }) => {
  // A node without an agent, so that no other test loses its pods.
  xebec("create -f -", "{apiVersion: v1, kind: Node, metadata: {name: dinghy}}");
  const spec = { nodeName: "dinghy", terminationGracePeriodSeconds: 0, tolerations: [{ operator: "Exists" }] };
  xebec(`run rower -n harbour --image=none --overrides=${JSON.stringify({ spec })}`);
  xebec('patch pod rower -n harbour --subresource=status -p {"status":{"phase":"Running"}}');
  xebec("create pdb rower -n harbour --selector=run=rower --min-available=1");
  const { visit } = await signIn();
  await visit("/resources/nodes/-/dinghy");
  for (const [action, unschedulable] of [
    ["Cordon", "true"],
    ["Uncordon", ""],
  ] as const) {
    await button(page, action).click();
    await confirm(page, action);
    expect(xebec("get node dinghy -o jsonpath={.spec.unschedulable}")).toBe(unschedulable);
  }
  await button(page, "Drain").click();
  const dialog = page.getByRole("dialog");
  await expect(dialog.getByRole("alert")).toContainText("harbour/rower");
  await expect(button(dialog, "Drain")).toBeDisabled();
  await dialog.getByLabel("--force").check();
  await button(dialog, "Drain").click();
  await expect(dialog.getByRole("status")).toContainText("disruption budget");
  xebec("delete pdb rower -n harbour");
  await expect(dialog).toContainText("dinghy is drained");
  expect(xebec("get pods -n harbour")).not.toContain("rower");
  expect(xebec("get node dinghy")).toContain("SchedulingDisabled");
  xebec("delete node dinghy");
});
