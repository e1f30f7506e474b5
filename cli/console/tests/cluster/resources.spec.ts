import { expect, type Page } from "@playwright/test";
import { button, card, tab, xebec } from "../support";
import { test } from "./harbour";

async function replaceLine(page: Page, old: string, text: string) {
  await page.locator(".cm-line:visible").filter({ hasText: old }).click();
  await page.keyboard.press("End");
  await page.keyboard.press("Shift+Home");
  await page.keyboard.insertText(text);
}

test("a table of custom resources scrolls, sorts and filters without loading all rows", async ({ page, signIn }) => {
  const items = Array.from({ length: 200 }, (_, weight) => ({
    apiVersion: "harbour.example/v1",
    kind: "Crate",
    metadata: { name: `crate-${weight}` },
    spec: { weight, cargo: "olives" },
  }));
  xebec("create -n harbour -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  const { visit, process: server } = await signIn();
  await visit("/resources");
  await page.getByRole("link", { name: "Crates" }).click();
  await expect(page.getByText("200 in total")).toBeVisible();
  const names = page.getByRole("table").getByRole("link");
  await button(page, "Weight").click();
  await expect(names.nth(2)).toHaveText("crate-2");
  await page.locator(".grid").evaluate((grid) => grid.scrollTo(0, grid.scrollHeight));
  await expect(page.getByText("crate-199")).toBeInViewport();
  expect(await names.count()).toBeLessThan(100);
  await expect(page.getByRole("row", { name: "crate-199" })).toContainText("olives");
  await names.last().click();
  await expect(card(page, "Details")).toBeVisible();
  await page.goBack();
  await expect(names.getByText("crate-199")).toBeInViewport();
  server.kill("SIGSTOP");
  await page.getByRole("searchbox").pressSequentially("crate-77");
  await expect(page.locator(".grid")).toHaveCSS("opacity", "0.4");
  server.kill("SIGCONT");
  await expect(names).toHaveText(["crate-77"]);
  await expect(page.locator(".grid")).toHaveCSS("opacity", "1");
  xebec("delete crate crate-77 -n harbour");
  await expect(page.getByText("No crates match the filter")).toBeVisible();
});

test("an edit is checked and reviewed first, and keeps what others change meanwhile", async ({ page, signIn }) => {
  const data = (): unknown => JSON.parse(xebec("get configmap settings -n harbour -o jsonpath={.data}"));
  const { visit } = await signIn();
  await visit("/resources/configmaps/harbour/settings/yaml");
  await replaceLine(page, "colour: blue", "colour: [1]");
  await button(page, "Review changes").click();
  await expect(page.getByRole("alert")).toContainText("colour");
  await tab(page, "Overview").click();
  await tab(page, "YAML").click();
  await replaceLine(page, "colour: [1]", "colour: green");
  await button(page, "Review changes").click();
  await expect(page.locator(".cm-deletedChunk")).toHaveText("colour: blue");
  await expect(page.locator(".cm-changedLine")).toHaveText("colour: green");

  xebec('patch configmap settings -n harbour -p {"data":{"size":"large"}}');
  await button(page, "Apply").click();
  await expect(page.getByRole("alert")).toContainText("has changed since you opened it");
  expect(data()).toMatchObject({ colour: "blue" });
  await button(page, "Apply").click();
  await expect(page.getByText("Applied.")).toBeVisible();
  expect(data()).toEqual({ colour: "green", enabled: "yes", size: "large" });
});

test("the keyboard search finds an object, whose name, annotations and events stay text", async ({ page, signIn }) => {
  const { visit } = await signIn();
  await expect(card(page, "Capacity")).toContainText("CPU requested");
  await page.keyboard.press("/");
  await expect(page.getByRole("dialog").getByRole("combobox")).toBeFocused();
  await page.keyboard.type("ONERROR");
  await expect(page.getByRole("listbox")).toContainText("RoleBinding in harbour");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("<img src=x onerror=alert(1)> a=b,c?#");
  await expect(card(page, "Details")).toContainText("<script>alert(1)</script>␛[2J");
  await visit("/resources/configmaps/harbour/settings");
  await expect(card(page, "Events")).toContainText("<b>Bold</b> <img src=x onerror=alert(1)>␛[2J");
});
