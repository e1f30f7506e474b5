// `xebec login`, alone and as the exec plugin of the real kubectl.

import { hash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { expect } from "@playwright/test";
import { button, variable } from "../support";
import { CLAIM_FLAGS, enterPassword } from "./pages";
import { CLIENT_SECRET, KEYS, type Issuer } from "./provider";
import { freePort, test, type Servers } from "./servers";

const LINK = /https:\S+\?\S+(?=\s)/;
const WHOAMI = "auth whoami -o jsonpath={.status.userInfo.username}";
const kubectl = (servers: Servers, line: string) => servers.run(variable("KUBECTL"), ...line.split(" "));

/** Returns the port for the redirect, and the command for a person without a kubeconfig. */
async function start(servers: Servers, issuer: Issuer, flags = issuer.flags()) {
  await servers.apiServer(
    [...flags, ...CLAIM_FLAGS],
    await issuer.token({ email: "a", aud: ["xebec", "confidential"] }),
  );
  const ca = await servers.admin("config view --raw -o jsonpath={.clusters[0].cluster.certificate-authority-data}");
  servers.write("ca.crt", Buffer.from(ca, "base64"));
  const port = await freePort();
  issuer.configure(`http://localhost:${port}`);
  return { port, command: `login --server=${servers.url} --certificate-authority=ca.crt --port=${port}` };
}

function tokenFile(servers: Servers) {
  const directory = `${servers.home}/.kube/xebec-login`;
  return `${directory}/${readdirSync(directory).find((name) => name.endsWith(".json")) ?? "none"}`;
}

function moveToPast(servers: Servers, ...fields: ("refresh_at" | "expires")[]) {
  const tokens = JSON.parse(readFileSync(tokenFile(servers), "utf8")) as Record<string, string>;
  for (const field of fields) tokens[field] = "2020-01-01T00:00:00Z";
  writeFileSync(tokenFile(servers), JSON.stringify(tokens));
}

test("one sign-in lasts until the provider disables the account", async ({ servers, issuer, page, request }) => {
  const { port, command } = await start(servers, issuer);
  await servers.admin("create rolebinding crew --clusterrole=cluster-admin --group=oidc:crew");
  const login = servers.xebec(command);
  await page.goto(await login.prints(LINK));
  expect((await request.get(`http://127.0.0.1:${port}/?code=other&state=other`)).status()).toBe(400);
  await enterPassword(page, "jane");
  expect(await login.succeeds()).toBe("Signed in as jane@example.com");
  expect(statSync(tokenFile(servers)).mode & 0o777).toBe(0o600);
  await kubectl(servers, "create configmap menu").succeeds();
  expect(await servers.xebec("get configmap menu -o name").succeeds()).toBe("configmap/menu");
  expect(await kubectl(servers, "get nodes").fails()).toContain("Forbidden");
  expect(issuer.count("refresh_token")).toBe(0);

  for (const refreshes of [1, 2]) {
    moveToPast(servers, "refresh_at", "expires");
    await Promise.all([1, 2, 3, 4].map(() => kubectl(servers, WHOAMI).succeeds()));
    expect([issuer.count("refresh_token"), issuer.count("invalid_grant")]).toEqual([refreshes, 0]);
  }

  issuer.state = "failing";
  moveToPast(servers, "refresh_at");
  await servers.xebec(WHOAMI).succeeds();
  moveToPast(servers, "refresh_at", "expires");
  expect(await servers.xebec(WHOAMI).fails()).toContain("cannot be refreshed now");
  issuer.state = "up";
  await servers.xebec(WHOAMI).succeeds();

  issuer.disabledAccounts.add("jane");
  moveToPast(servers, "refresh_at", "expires");
  expect(await kubectl(servers, WHOAMI).fails()).toContain("run `xebec login`");
});

test("kubectl signs in with a team's kubeconfig, and a logout revokes", async ({ servers, issuer, page }) => {
  const { port } = await start(servers, issuer);
  servers.write("kubeconfig", await servers.admin(`login --print-kubeconfig --port=${port}`));
  servers.env.BROWSER = "true";
  const whoami = kubectl(servers, WHOAMI);
  await page.goto(await whoami.prints(LINK));
  await enterPassword(page, "omar");
  expect(await whoami.succeeds()).toBe("omar@example.com");

  delete servers.env.BROWSER;
  const file = tokenFile(servers);
  moveToPast(servers, "refresh_at", "expires");
  const copy = readFileSync(file);
  expect(await servers.xebec("login --logout").succeeds()).toBe("Signed out");
  expect(existsSync(file)).toBe(false);
  writeFileSync(file, copy);
  expect(await servers.xebec(WHOAMI).fails()).toContain("invalid_grant");
  writeFileSync(file, "damaged");
  expect(await servers.xebec(WHOAMI).fails()).toContain("not signed in");
});

test("the device flow works with a client secret, and keeps other contexts", async ({ servers, issuer, page }) => {
  await start(servers, issuer, [...issuer.flags("confidential"), "--login-scopes=email,offline_access"]);
  servers.write("kubeconfig", readFileSync(`${servers.home}/m1/admin.kubeconfig`));
  const admin = await servers.xebec("config current-context").succeeds();
  servers.write("secret", `${CLIENT_SECRET}\r\n`);
  expect(await servers.xebec("login --flow=device").fails()).toContain("invalid_client");
  for (const [name, command] of [
    ["jane", "login --flow=device --oidc-client-secret-file=secret"],
    ["omar", "login --port=1"],
  ] as const) {
    await page.context().clearCookies();
    const login = servers.xebec(command);
    await page.goto(await login.prints(LINK));
    await button(page, "Continue").click();
    await enterPassword(page, name);
    await login.succeeds();
    const challenge = hash("sha256", issuer.parameters.code_verifier ?? "", "base64url");
    expect(issuer.parameters).toMatchObject({ code_challenge: challenge, code_challenge_method: "S256" });
    moveToPast(servers, "refresh_at", "expires");
    expect(await kubectl(servers, WHOAMI).succeeds()).toBe(`${name}@example.com`);
  }
  expect(await kubectl(servers, "auth whoami").succeeds()).not.toContain("crew");
  expect(await kubectl(servers, "config view").succeeds()).toContain("--port=1");
  expect(await kubectl(servers, `${WHOAMI} --context=${admin}`).succeeds()).toBe("kubernetes-admin");
});

test("a cancelled or rejected sign-in saves nothing", async ({ servers, issuer, page }) => {
  const { command } = await start(servers, issuer);
  const cancelled = servers.xebec(command);
  await page.goto(await cancelled.prints(LINK));
  await page.getByRole("link", { name: "Cancel" }).click();
  expect(await cancelled.fails()).toContain("the provider refused: End-User aborted");
  const rejected = servers.xebec(command);
  await page.goto(await rejected.prints(LINK));
  await enterPassword(page, "unverified");
  expect(await rejected.fails()).toContain("the cluster did not accept the token");
  expect([tokenFile(servers), `${servers.home}/kubeconfig`].filter(existsSync)).toEqual([]);
});

test("a master publishes no secret with its provider", async ({ servers, issuer, request }) => {
  writeFileSync(issuer.caFile, issuer.ca + String(KEYS.rsa.export({ format: "pem", type: "pkcs8" })));
  const secret = `--console-client-secret-file=${servers.write("secret", CLIENT_SECRET)}`;
  await servers.master("m1", [...issuer.flags(), "--console-listen=127.0.0.1:0", secret]);
  const published: unknown = await (await request.get(`${servers.url}/.well-known/xebec-login`)).json();
  expect(published).toEqual({ issuer: issuer.url, clientId: "xebec", certificateAuthority: issuer.ca, scopes: [] });
});

test("a second account leaves the first one's kubeconfig alone", async ({ servers, issuer, page }) => {
  const { port } = await start(servers, issuer);
  const names = ["jane", "omar"];
  for (const name of names) {
    servers.write(name, await servers.admin(`login --print-kubeconfig --port=${port}`));
    await page.context().clearCookies();
    const login = servers.xebec(`login --kubeconfig=${name}`);
    await page.goto(await login.prints(LINK));
    await enterPassword(page, name);
    await login.succeeds();
  }
  for (const name of names) {
    expect(await kubectl(servers, `${WHOAMI} --kubeconfig=${name}`).succeeds()).toBe(`${name}@example.com`);
  }
});
