// Runs `xebec` and signs the browser in. Every test fails on a script error, a policy violation or a request to another host.

import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import { test as base, expect, type Locator, type Page } from "@playwright/test";

export function variable(name: string) {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set; see docs/internals/console.md`);
  return value;
}

export function xebec(line: string, input?: string) {
  return execFileSync(variable("XEBEC"), line.split(" "), {
    input,
    encoding: "utf8",
    stdio: "pipe",
    timeout: 180_000,
    maxBuffer: Infinity,
  }).trim();
}

interface Console {
  link: string;
  origin: string;
  process: ChildProcess;
  visit: (path: string) => Promise<unknown>;
}

export const test = base.extend<{ signIn: (...flags: string[]) => Promise<Console> }>({
  signIn: async ({ page }, use) => {
    const children: ChildProcess[] = [];
    const origins: string[] = [];
    const faults: string[] = [];
    page.on("pageerror", (error) => faults.push(error.stack ?? error.message));
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/.test(message.text())) faults.push(message.text());
    });
    page.on("request", (request) => {
      if (!origins.includes(new URL(request.url()).origin)) faults.push(request.url());
    });
    await use(async (...flags) => {
      const port = flags.includes("--remote") ? [] : ["--port=0"];
      const child = spawn(variable("XEBEC"), ["console", "--no-browser", ...port, ...flags]);
      children.push(child);
      let errors = "";
      child.stderr.on("data", (text) => (errors += String(text)));
      for await (const link of createInterface(child.stdout)) {
        const { origin } = new URL(link);
        origins.push(origin);
        await page.goto(link);
        await expect(page.getByRole("heading", { name: "Home" })).toBeVisible();
        return { link, origin, process: child, visit: (path) => page.goto(origin + path) };
      }
      throw new Error(`xebec console printed no link: ${errors}`);
    });
    for (const child of children) child.kill("SIGKILL");
    expect(faults).toEqual([]);
  },
});

export const card = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
export const button = (within: Page | Locator, name: string) => within.getByRole("button", { name, exact: true });
export const tab = (page: Page, name: string) => page.getByLabel("Sections").getByRole("link", { name });
export const sessionToken = (page: Page) => page.evaluate(() => localStorage.getItem("token") ?? "");

export async function confirm(page: Page, name: string) {
  await button(page.getByRole("dialog"), name).click();
  await expect(page.getByRole("dialog")).toBeHidden();
}

export async function openShell(page: Page) {
  await button(page, "Connect").click();
  const screen = page.locator(".xterm-rows");
  await expect(screen).toContainText(/[#$]/);
  return screen;
}
