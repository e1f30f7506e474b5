// Checks each view with axe, and leaves its screenshot in target/console.

import { AxeBuilder } from "@axe-core/playwright";
import { expect } from "@playwright/test";
import { button, openShell } from "../support";
import { STOREFRONT, test } from "./harbour";

/** A name, a path, and a text that appears last. */
const VIEWS = [
  ["home", "/", "DATABASE_URL"],
  ["masters", "/masters", "Leader"],
  ["nodes", "/resources/nodes", "%"],
  ["node", "/resources/nodes/-/w1", "in total"],
  ["applications", "/applications", "storefront"],
  ["pods", "/resources/pods", "storefront"],
  ["history", "/history", "harbour"],
  ["kinds", "/resources", "Crates"],
  ["application", STOREFRONT, "Memory"],
  ["logs", `${STOREFRONT}/logs`, "served order"],
  ["yaml", `${STOREFRONT}/yaml`, "apiVersion"],
  ["shell", `${STOREFRONT}/shell`, "Connect"],
] as const;

for (const [colorScheme, width] of [
  ["light", 1440],
  ["dark", 390],
] as const) {
  test(`views are accessible and fit: ${colorScheme}, ${width} pixels`, async ({ page, signIn }, info) => {
    async function check(name: string) {
      await expect(page.getByLabel("Loading")).toHaveCount(0);
      await page.screenshot({ path: info.outputPath(`${name}.png`) });
      const { violations } = await new AxeBuilder({ page }).setLegacyMode().analyze();
      const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
      expect
        .soft(
          serious.map(({ id, nodes }) => `${id}: ${nodes[0]?.html ?? ""}`),
          name,
        )
        .toEqual([]);
      expect.soft(await page.locator("main").evaluate((main) => main.scrollWidth - main.clientWidth), name).toBe(0);
    }
    await page.emulateMedia({ colorScheme, reducedMotion: "reduce" });
    await page.setViewportSize({ width, height: 900 });
    const { visit } = await signIn();
    for (const [name, path, text] of VIEWS) {
      await visit(path);
      await expect(page.getByRole("main")).toContainText(text);
      if (name === "shell") await openShell(page);
      await check(name);
    }
    await button(page, "Search").click();
    await page.getByRole("dialog").getByRole("combobox").fill("store");
    await expect(page.getByRole("listbox")).toContainText("Deployment in harbour");
    await check("search");
    await page.keyboard.press("Escape");
    await button(page, "Sign out").click();
    await check("signed-out");
  });
}
