import { expect } from "@playwright/test";
import { button, card, confirm, xebec } from "../support";
import { test } from "./harbour";

test("the timeline shows differences, and undoes a change and a deletion", async ({ page, signIn }, info) => {
  xebec("create configmap tides -n harbour --from-literal=level=<b>low</b>");
  xebec('patch configmap tides -n harbour -p {"data":{"level":"high"}}');
  const { visit } = await signIn();
  await visit("/resources/configmaps/harbour/tides/history");
  const entries = card(page, "Changes").getByRole("listitem");
  await expect(entries.first()).toContainText(/kubernetes-admin.*data.level - <b>low<\/b>\+ high/);
  await button(entries.nth(1), "Undo").click();
  await expect(page.getByRole("dialog")).toContainText("has later changes of data.level");
  await confirm(page, "Cancel");
  await button(entries.first(), "Undo").click();
  await expect(page.getByRole("dialog")).toContainText("- high");
  await page.screenshot({ path: info.outputPath("undo.png") });
  await confirm(page, "Undo");

  xebec("delete configmap tides -n harbour");
  await visit("/history?namespace=harbour");
  await button(entries.filter({ hasText: "deleted configmap/tides" }), "Undo").click();
  await expect(page.getByRole("dialog")).toContainText("no volume data");
  await confirm(page, "Undo");
  expect(xebec("get configmap tides -n harbour -o jsonpath={.data.level}")).toBe("<b>low</b>");
});
