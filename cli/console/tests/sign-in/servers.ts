// Starts the providers, API servers and commands of one test on loopback, and stops them after it.

import { spawn, type ChildProcessWithoutNullStreams } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { test as base, expect, type APIRequestContext } from "@playwright/test";
import { variable } from "../support";
import { Issuer, rsaKey } from "./provider";

/** The directory of kube-apiserver, if the tests tagged `@kubernetes` run against it instead of Xebec. */
const KUBERNETES = process.env.KUBERNETES_BIN;

export class Process {
  stdout = "";
  stderr = "";
  readonly exit: Promise<unknown[]>;

  constructor(readonly child: ChildProcessWithoutNullStreams) {
    child.stdout.on("data", (text) => (this.stdout += String(text)));
    child.stderr.on("data", (text) => (this.stderr += String(text)));
    this.exit = once(child, "close");
  }

  async succeeds() {
    expect((await this.exit)[0], this.stderr).toBe(0);
    return this.stdout.trim();
  }

  async fails() {
    expect((await this.exit)[0], this.stderr).toBeGreaterThan(0);
    return this.stderr;
  }

  /** Waits for a match on standard error. */
  async prints(pattern: RegExp) {
    await expect.poll(() => this.stderr, { intervals: [50], timeout: 120_000 }).toMatch(pattern);
    return pattern.exec(this.stderr)?.[0] ?? "";
  }
}

export async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

export class Servers {
  readonly home = mkdtempSync(`${tmpdir()}/xebec-sign-in-`);
  readonly env: Record<string, string> = {
    HOME: this.home,
    KUBECONFIG: `${this.home}/kubeconfig`,
    PATH: `${dirname(variable("XEBEC"))}:${variable("PATH")}`,
  };
  /** Of the first API server. */
  url = "";
  private readonly processes: Process[] = [];
  private readonly issuers: Issuer[] = [];

  constructor(private readonly request: APIRequestContext) {}

  run(program: string, ...args: string[]) {
    const started = new Process(spawn(program, args, { env: this.env, cwd: this.home }));
    this.processes.push(started);
    return started;
  }

  xebec(line: string, ...args: string[]) {
    return this.run(variable("XEBEC"), ...line.split(" "), ...args);
  }

  admin(line: string) {
    return this.xebec(line, "--kubeconfig=m1/admin.kubeconfig").succeeds();
  }

  write(name: string, content: string | Buffer) {
    writeFileSync(`${this.home}/new`, content, { mode: 0o600 });
    renameSync(`${this.home}/new`, `${this.home}/${name}`);
    return `${this.home}/${name}`;
  }

  async issuer() {
    const issuer = new Issuer(mkdtempSync(`${this.home}/provider-`));
    this.issuers.push(issuer);
    await issuer.start();
    return issuer;
  }

  async master(name: string, flags: string[]) {
    const addresses = "--listen=127.0.0.1:0 --peer-listen=127.0.0.1:0 --advertise-address=127.0.0.1";
    const role = this.url
      ? [`--server=${this.url}`, `--token=${await this.admin("token create --role=server")}`]
      : ["--cluster-init"];
    const master = this.xebec(`server --name=${name} --data-dir=${name} ${addresses}`, ...role, ...flags);
    await master.prints(/The administrator's kubeconfig/);
    this.url ||= await this.admin("config view -o jsonpath={.clusters[0].cluster.server}");
    return master;
  }

  /** Starts Xebec or kube-apiserver, and waits until it accepts `token`. */
  async apiServer(flags: string[], token: string) {
    const server = await (KUBERNETES ? this.kubeApiServer(KUBERNETES, flags) : this.master("m1", flags));
    await expect(async () => {
      expect(await this.whoIs(token).catch(String), server.stderr.slice(-2000)).toHaveProperty("username");
    }).toPass({ timeout: 120_000 });
    return server;
  }

  /** Returns the token's user without the group that everyone has, or else the HTTP status. */
  async whoIs(token: string) {
    const response = await this.request.post(`${this.url}/apis/authentication.k8s.io/v1/selfsubjectreviews`, {
      headers: { authorization: `Bearer ${token}` },
      data: { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" },
    });
    if (!response.ok()) return response.status();
    const { userInfo } = ((await response.json()) as { status: { userInfo: { groups: string[] } } }).status;
    expect(userInfo.groups).toContain("system:authenticated");
    return { ...userInfo, groups: userInfo.groups.filter((group) => group !== "system:authenticated").sort() };
  }

  async stop() {
    for (const { child } of this.processes) child.kill("SIGKILL");
    for (const issuer of this.issuers) issuer.stop();
    await Promise.allSettled(this.processes.map(({ exit }) => exit));
    rmSync(this.home, { recursive: true });
  }

  private async kubeApiServer(directory: string, flags: string[]) {
    const etcd = `http://127.0.0.1:${await freePort()}`;
    const peers = `--listen-peer-urls=http://127.0.0.1:${await freePort()}`;
    this.run(variable("ETCD"), `--listen-client-urls=${etcd}`, `--advertise-client-urls=${etcd}`, peers);
    const port = await freePort();
    this.url = `https://127.0.0.1:${port}`;
    const key = this.write("accounts.key", rsaKey().export({ format: "pem", type: "pkcs1" }));
    return this.run(
      `${directory}/kube-apiserver`,
      ...[`--etcd-servers=${etcd}`, `--secure-port=${port}`, "--cert-dir=.", "--endpoint-reconciler-type=none"],
      ...["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--service-account-issuer=kubernetes"],
      ...[`--service-account-key-file=${key}`, `--service-account-signing-key-file=${key}`, ...flags],
    );
  }
}

export const test = base.extend<{ servers: Servers; issuer: Issuer }>({
  servers: async ({ request }, use) => {
    const servers = new Servers(request);
    await use(servers);
    await servers.stop();
  },
  issuer: async ({ servers }, use) => use(await servers.issuer()),
});
