// A real OpenID Connect provider on loopback. Any name signs in, with any password.

import { execFileSync } from "node:child_process";
import { generateKeyPairSync, type KeyObject } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:https";
import type { AddressInfo } from "node:net";
import { CompactSign } from "jose";
import Provider, { type ClientMetadata, type Configuration } from "oidc-provider";

export const rsaKey = () => generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
const ecKey = (namedCurve: string) => generateKeyPairSync("ec", { namedCurve }).privateKey;

export const KEYS = {
  rsa: rsaKey(),
  ES256: ecKey("P-256"),
  ES384: ecKey("P-384"),
  ES512: ecKey("P-521"),
  EdDSA: generateKeyPairSync("ed25519").privateKey,
};
export const CLIENT_SECRET = "s3cret &=+%";
export const secondsFromNow = (seconds: number) => Math.floor(Date.now() / 1000) + seconds;

export class Issuer {
  url = "";
  readonly caFile: string;
  readonly ca: string;
  keys: Record<string, KeyObject> = KEYS;
  state: "up" | "failing" | "hanging" = "up";
  idTokenSeconds = 3600;
  readonly disabledAccounts = new Set<string>();
  /** The paths requested, and the type or error of each grant. */
  readonly events: string[] = [];
  /** The last value of each parameter of a successful device authorization or grant. */
  readonly parameters: Record<string, string> = {};
  private readonly server: Server;
  private handle?: ReturnType<Provider["callback"]>;

  constructor(directory: string) {
    this.caFile = `${directory}/provider.crt`;
    const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=provider";
    const names = ["-addext", "subjectAltName=IP:127.0.0.1", "-out", this.caFile];
    const key = execFileSync("openssl", [...request.split(" "), ...names], { stdio: "pipe" });
    this.ca = readFileSync(this.caFile, "utf8");
    this.server = createServer({ key, cert: this.ca }, (request, response) => {
      this.events.push(request.url ?? "");
      // Its pages would load a font from the internet.
      response.setHeader("content-security-policy", "default-src 'self' 'unsafe-inline'");
      if (this.state === "up") void this.handle?.(request, response);
      if (this.state === "failing") response.writeHead(503).end();
    });
  }

  async start() {
    await once(this.server.listen(0, "127.0.0.1"), "listening");
    this.url = `https://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
    this.configure();
  }

  stop() {
    this.server.close().closeAllConnections();
  }

  /** Publishes `keys`, and registers the public client `xebec` and the client `confidential`. */
  configure(...redirects: string[]) {
    const client: Partial<ClientMetadata> = {
      redirect_uris: ["http://localhost:8000", ...redirects],
      grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
    };
    const provider = new Provider(this.url, {
      ...this.settings(),
      clients: [
        { ...client, client_id: "xebec", token_endpoint_auth_method: "none" },
        { ...client, client_id: "confidential", client_secret: CLIENT_SECRET },
      ],
    });
    provider.on("grant.success", ({ oidc }) => this.events.push(String(oidc.params?.grant_type)));
    provider.on("grant.error", (_, { error }) => this.events.push(error));
    provider.on("device_authorization.success", ({ oidc }) => Object.assign(this.parameters, oidc.body));
    provider.on("grant.success", ({ oidc }) => Object.assign(this.parameters, oidc.body));
    this.handle = provider.callback();
  }

  count(event: string) {
    return this.events.filter((other) => other === event).length;
  }

  flags(client = "xebec") {
    return [`--oidc-issuer-url=${this.url}`, `--oidc-client-id=${client}`, `--oidc-ca-file=${this.caFile}`];
  }

  /** Signs a token for Jane, with changes that the provider itself would not make. */
  token(claims: object = {}, header: object = {}, key: KeyObject | Uint8Array = KEYS.rsa) {
    const all = { iss: this.url, aud: "xebec", sub: "jane", exp: secondsFromNow(3600), ...claims };
    return new CompactSign(Buffer.from(JSON.stringify(all)))
      .setProtectedHeader({ alg: "RS256", kid: "rsa", ...header })
      .sign(key, { crit: { extension: true } });
  }

  private settings(): Configuration {
    const hour = 3600;
    const claims = (sub: string) => ({ sub, email: `${sub}@example.com`, email_verified: sub !== "unverified" });
    return {
      jwks: { keys: Object.entries(this.keys).map(([kid, key]) => ({ ...key.export({ format: "jwk" }), kid })) },
      claims: { email: ["email", "email_verified"], groups: ["groups"] },
      conformIdTokenClaims: false,
      features: { deviceFlow: { enabled: true }, revocation: { enabled: true } },
      pkce: { required: () => true },
      // A second use of a refresh token then ends the whole grant.
      rotateRefreshToken: true,
      ttl: {
        IdToken: () => this.idTokenSeconds,
        ...{ AccessToken: hour, DeviceCode: hour, Grant: hour, Interaction: hour, RefreshToken: hour, Session: hour },
      },
      findAccount: (_, accountId) =>
        this.disabledAccounts.has(accountId)
          ? undefined
          : { accountId, claims: () => ({ ...claims(accountId), groups: ["crew"] }) },
    };
  }
}
