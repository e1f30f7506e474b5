// The measurements of `cargo xtask bench scale --console`.

import { readFileSync } from "node:fs";
import { expect, type Browser } from "@playwright/test";
import { button, test, variable, xebec } from "../support";

/** The proportional set size of the largest renderer process, which is the tab's. */
async function tabMegabytes(browser: Browser) {
  const { processInfo } = await (await browser.newBrowserCDPSession()).send("SystemInfo.getProcessInfo");
  const renderers = processInfo.filter(({ type }) => type === "renderer");
  return Math.max(
    ...renderers.map(
      ({ id }) => (Number(/^Pss: +(\d+)/m.exec(readFileSync(`/proc/${id}/smaps_rollup`, "utf8"))?.[1]) * 1024) / 1e6,
    ),
  );
}

function report(label: string, values: number[], unit: string) {
  console.log(`${label}: ${values.map(Math.round).join(", ")} ${unit}`);
}

test("the list of all pods", async ({ page, browser, context, signIn }) => {
  test.setTimeout(900_000);
  const pods = Number(variable("PODS"));
  const { visit } = await signIn();
  const devTools = await context.newCDPSession(page);
  const memory: number[] = [];
  async function timed(action: () => Promise<unknown>, selector: string, text = "") {
    const start = performance.now();
    await action();
    await page.waitForFunction((wanted) => document.querySelector(wanted.selector)?.textContent.includes(wanted.text), {
      selector,
      text,
    });
    const elapsed = performance.now() - start;
    memory.push(await tabMegabytes(browser));
    return elapsed;
  }

  report("Home", [await timed(() => visit("/"), "main", "No problems found")], "ms");
  report("nodes with their load", [await timed(() => visit("/resources/nodes"), ".meter")], "ms");
  const loads = [];
  for (let round = 0; round < 5; round++) {
    await devTools.send("Network.clearBrowserCache");
    loads.push(await timed(() => visit("/resources/pods"), "td a"));
  }
  await expect(page.getByText(`${pods.toLocaleString("en")} in total`)).toBeVisible();
  report("first rows of pods, empty browser cache", loads, "ms");
  const scripts = await page.evaluate(() =>
    performance
      .getEntriesByType("resource")
      .filter(({ name }) => name.endsWith(".js"))
      .map((entry) => (entry as PerformanceResourceTiming).encodedBodySize),
  );
  report("compressed script", [scripts.reduce((sum, size) => sum + size) / 1000], "kB");

  const name = await page.locator("td a").first().innerText();
  const namespace = await page.locator("td").nth(2).innerText();
  const filter = page.getByRole("searchbox");
  report("first filter", [await timed(() => filter.fill("no-such-pod"), ".empty")], "ms");
  report("next filter", [await timed(() => filter.fill(name), "td a")], "ms");
  await timed(() => filter.fill(""), "tr[aria-rowindex='20']");

  await button(page, "Age").click();
  xebec(`rollout restart -n ${namespace} deployment/${name.replace(/(-\w+){2}$/, "")}`);
  const jumps = [];
  for (let step = 1; step <= 100; step++) {
    const row = Math.floor((pods * step) / 101);
    jumps.push(
      await timed(
        () => page.locator(".grid").evaluate((grid, top) => grid.scrollTo(0, top), row * 40),
        `tr[aria-rowindex='${row}']`,
      ),
    );
  }
  report("jump in the sorted list after a restart, median of 100", jumps.sort((a, b) => a - b).slice(50, 51), "ms");
  report("memory of the tab (PSS), highest", [Math.max(...memory)], "MB");
});
