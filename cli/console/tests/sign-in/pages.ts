// What a person does on the provider's pages.

import type { Page } from "@playwright/test";
import { button } from "../support";

export const CLAIM_FLAGS = ["--oidc-username-claim=email", "--oidc-groups-claim=groups", "--oidc-groups-prefix=oidc:"];

export async function enterPassword(page: Page, name: string) {
  await page.getByPlaceholder("Enter any login").fill(name);
  await page.getByPlaceholder("and password").fill("password");
  await button(page, "Sign-in").click();
  await button(page, "Continue").click();
}
