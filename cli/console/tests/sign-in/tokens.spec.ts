// Which ID tokens the API accepts, and as whom. The tests tagged `@kubernetes` also pass against kube-apiserver.

import { createPublicKey } from "node:crypto";
import { expect } from "@playwright/test";
import { stringify } from "yaml";
import { KEYS, rsaKey, secondsFromNow, type Issuer } from "./provider";
import { test, type Servers } from "./servers";

type Case = [name: string, token: string | Promise<string>, expected: object | 401];

async function check(servers: Servers, cases: Case[]) {
  for (const [name, token, expected] of cases) expect.soft(await servers.whoIs(await token), name).toEqual(expected);
}

const configuration = (jwt: object[], anonymous?: object) =>
  stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "AuthenticationConfiguration", jwt, anonymous });

const authenticator = (issuer: Issuer, prefix = "") => ({
  issuer: { url: issuer.url, audiences: ["xebec"], certificateAuthority: issuer.ca },
  claimMappings: { username: { claim: "sub", prefix } },
});

test("only a current, correctly signed token for this cluster is valid @kubernetes", async ({ servers, issuer }) => {
  const good = await issuer.token();
  await servers.apiServer(issuer.flags(), good);
  const jane = { username: `${issuer.url}#jane`, groups: [] };
  const [header = "", claims = "", signature = ""] = good.split(".");
  const otherClaims = (await issuer.token({ sub: "root" })).split(".")[1] ?? "";
  const publicKey = Buffer.from(createPublicKey(KEYS.rsa).export({ format: "pem", type: "spki" }));
  const foreign = rsaKey();
  const jwk = createPublicKey(foreign).export({ format: "jwk" });
  const id = { "authentication.kubernetes.io/credential-id": ["JTI=7"] };
  await check(servers, [
    ["good", good, jane],
    ["valid in 30 s", issuer.token({ nbf: secondsFromNow(30) }), jane],
    ["valid in 10 min", issuer.token({ nbf: secondsFromNow(600) }), 401],
    ["expired", issuer.token({ exp: secondsFromNow(-2) }), 401],
    ["no expiry", issuer.token({ exp: undefined }), 401],
    ["fractional expiry", issuer.token({ exp: secondsFromNow(600.5) }), jane],
    ["quoted expiry", issuer.token({ exp: String(secondsFromNow(600)) }), jane],
    ["expiry is no number", issuer.token({ exp: "Infinity" }), 401],
    ["issued in the future", issuer.token({ iat: secondsFromNow(600) }), jane],
    ["time of issue is no number", issuer.token({ iat: "today" }), 401],
    ["wrong audience", issuer.token({ aud: "wiki" }), 401],
    ["no audience", issuer.token({ aud: undefined }), 401],
    ["one of two audiences", issuer.token({ aud: ["wiki", "xebec"], azp: "wiki" }), jane],
    ["audience with a number", issuer.token({ aud: ["xebec", 1] }), 401],
    ["issuer with a slash", issuer.token({ iss: `${issuer.url}/` }), 401],
    ["list of issuers", issuer.token({ iss: [issuer.url] }), 401],
    ["no subject", issuer.token({ sub: undefined }), 401],
    ["numeric subject", issuer.token({ sub: 7 }), 401],
    ["unmapped groups", issuer.token({ groups: ["system:masters"] }), jane],
    ["token ID", issuer.token({ jti: "7" }), { ...jane, extra: id }],
    ["RS512 is not enabled", issuer.token({}, { alg: "RS512" }), 401],
    ["ES256 is not enabled", issuer.token({}, { alg: "ES256", kid: "ES256" }, KEYS.ES256), 401],
    ["HMAC with the public key", issuer.token({}, { alg: "HS256" }, publicKey), 401],
    ["unsigned", `${Buffer.from('{"alg":"none"}').toString("base64url")}.${claims}.`, 401],
    ["no key ID", issuer.token({}, { kid: undefined }), jane],
    ["unknown key ID", issuer.token({}, { kid: "other" }), 401],
    ["unknown key", issuer.token({}, {}, foreign), 401],
    ["key in the header", issuer.token({}, { kid: undefined, jwk }, foreign), 401],
    ["unknown header", issuer.token({}, { typ: "at+jwt", extension: 1 }), jane],
    ["critical header", issuer.token({}, { crit: ["extension"], extension: 1 }), 401],
    ["changed claims", `${header}.${otherClaims}.${signature}`, 401],
    ["no signature", `${header}.${claims}.`, 401],
    ["four parts", `${good}.${signature}`, 401],
  ]);
});

test("flags map and require claims @kubernetes", async ({ servers, issuer }) => {
  const token = (claims = {}, alg = "PS256") =>
    issuer.token({ email: "jané@example.com", hd: "a=b,c", team: "ops", ...claims }, { alg });
  const flags = ["username-claim=email", "groups-claim=roles", "groups-prefix=oidc:", "signing-algs=PS256,RS384"];
  flags.push("required-claim=hd=a=b,c", "required-claim=team=ops");
  await servers.apiServer([...issuer.flags(), ...flags.map((flag) => `--oidc-${flag}`)], await token());
  const jane = (...groups: string[]) => ({
    username: "jané@example.com",
    groups: groups.map((name) => `oidc:${name}`),
  });
  const many = Array.from({ length: 500 }, () => crypto.randomUUID()).sort();
  await check(servers, [
    ["second algorithm", token({}, "RS384"), jane()],
    ["default algorithm", token({}, "RS256"), 401],
    ["verified", token({ email_verified: true }), jane()],
    ["unverified", token({ email_verified: false }), 401],
    ["verified is text", token({ email_verified: "true" }), 401],
    ["verified is null", token({ email_verified: null }), 401],
    ["no address", token({ email: undefined }), 401],
    ["no subject", token({ sub: undefined }), jane()],
    ["groups", token({ roles: ["a b", "system:masters"] }), jane("a b", "system:masters")],
    ["500 groups", token({ roles: many }), jane(...many)],
    ["one group", token({ roles: "a,b" }), jane("a,b")],
    ["groups are null", token({ roles: null }), jane()],
    ["numeric group", token({ roles: [1] }), 401],
    ["groups are elsewhere", token({ _claim_names: { roles: "source" } }), 401],
    ["required claim differs", token({ hd: "a" }), 401],
    ["required claim is missing", token({ team: undefined }), 401],
    ["required claim is a list", token({ team: ["ops"] }), 401],
  ]);
});

test("a file has several issuers, expressions and all algorithms @kubernetes", async ({ servers, issuer }) => {
  const second = await servers.issuer();
  second.keys = { rsa: rsaKey() };
  second.configure();
  const discoveryURL = `${issuer.url}/.well-known/openid-configuration`;
  const first = {
    issuer: {
      ...authenticator(issuer).issuer,
      discoveryURL,
      audiences: ["a", "xebec"],
      audienceMatchPolicy: "MatchAny",
    },
    claimValidationRules: [
      { expression: "claims.exp - claims.nbf <= 86400", message: "too long a lifetime" },
      { expression: "claims.?level.orValue(3.0) / 2.0 > 1.0" },
      { expression: "!has(claims.corp__dot__io) || claims.corp__dot__io.is__dash__active == true" },
    ],
    claimMappings: {
      username: { expression: "claims.name" },
      // kube-apiserver 1.34 does not take the result of `split` itself for a list.
      groups: { expression: "claims.roles.split(',').map(role, role.trim())" },
      uid: { claim: "sub" },
      extra: [{ key: "example.com/tenant", valueExpression: "claims.?tenant.orValue('')" }],
    },
    userValidationRules: [
      { expression: "!user.username.startsWith('system:')" },
      { expression: "user.groups.all(group, !group.startsWith('system:'))" },
    ],
  };
  const claims = { name: "Jane", roles: "", nbf: secondsFromNow(0) };
  const token = (changes = {}) => issuer.token({ ...claims, ...changes });
  const file = servers.write("authentication.yaml", configuration([first, authenticator(second, "second:")]));
  await servers.apiServer([`--authentication-config=${file}`], await token());
  const jane = { username: "Jane", uid: "jane", groups: [] };
  const rsa = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"];
  const elliptic = ["ES256", "ES384", "ES512"] as const;
  await check(servers, [
    ...rsa.map((alg): Case => [alg, issuer.token(claims, { alg }), jane]),
    ...elliptic.map((alg): Case => [alg, issuer.token(claims, { alg, kid: alg }, KEYS[alg]), jane]),
    ["EdDSA", issuer.token(claims, { alg: "EdDSA", kid: "EdDSA" }, KEYS.EdDSA), 401],
    ["ID of another curve's key", issuer.token(claims, { alg: "ES512", kid: "ES256" }, KEYS.ES512), 401],
    ["other audience", token({ aud: "a" }), jane],
    ["wrong audience", token({ aud: "b" }), 401],
    ["rule is not met", token({ nbf: 0 }), 401],
    ["rule lacks its claim", token({ nbf: undefined }), 401],
    ["numbers are doubles", token({ level: 3 }), jane],
    ["escaped names, true", token({ "corp.io": { "is-active": true } }), jane],
    ["escaped names, false", token({ "corp.io": { "is-active": false } }), 401],
    ["empty name", token({ name: "" }), 401],
    ["numeric name", token({ name: 1 }), 401],
    ["reserved name", token({ name: "system:admin" }), 401],
    ["groups", token({ roles: "a,,b" }), { ...jane, groups: ["a", "b"] }],
    ["reserved group", token({ roles: "a,system:masters" }), 401],
    ["no groups claim", token({ roles: undefined }), 401],
    ["no UID", token({ sub: undefined }), 401],
    ["extra", token({ tenant: ["b", "", "a"] }), { ...jane, extra: { "example.com/tenant": ["b", "a"] } }],
    ["extra is null", token({ tenant: null }), jane],
    ["extra is a number", token({ tenant: 1 }), 401],
    ["second issuer", second.token({}, {}, second.keys.rsa), { username: "second:jane", groups: [] }],
    ["key of the other issuer", second.token(), 401],
  ]);
});

test("a new key works at once, and then a withdrawn one does not @kubernetes", async ({ servers, issuer }) => {
  const old = await issuer.token();
  await servers.apiServer([...issuer.flags(), "--oidc-username-prefix=-"], old);
  issuer.keys = { next: rsaKey() };
  issuer.configure();
  await check(servers, [
    ["new", issuer.token({}, { kid: "next" }, issuer.keys.next), { username: "jane", groups: [] }],
  ]);
  await expect.poll(() => servers.whoIs(old)).toBe(401);
});

test("an issuer that is down delays nobody else, and its known keys keep working", async ({ servers, issuer }) => {
  const down = await servers.issuer();
  down.state = "hanging";
  const file = servers.write("authentication.yaml", configuration([authenticator(down), authenticator(issuer)]));
  await servers.apiServer([`--authentication-config=${file}`], await issuer.token());
  const [unknown, known] = await Promise.all([issuer.token({}, { kid: "other" }), issuer.token({ sub: "omar" })]);
  issuer.state = "hanging";
  const requests = issuer.events.length;
  const waiting = Promise.all(Array.from({ length: 10 }, () => servers.whoIs(unknown)));
  await expect.poll(() => issuer.events.length, { intervals: [20] }).toBe(requests + 1);
  expect(await Promise.race([waiting, servers.whoIs(known)])).toHaveProperty("username", "omar");
  expect(new Set(await waiting)).toEqual(new Set([401]));
  down.state = "up";
  await expect.poll(async () => servers.whoIs(await down.token())).toHaveProperty("username", "jane");
});

test("a changed file applies without a restart, and a broken one does not", async ({ servers, issuer, request }) => {
  const token = await issuer.token();
  const fromWindows = Buffer.from(
    `\ufeff${configuration([authenticator(issuer)]).replaceAll("\n", "\r\n")}`,
    "utf16le",
  );
  const master = await servers.apiServer([`--authentication-config=${servers.write("file", fromWindows)}`], token);
  await servers.admin("create clusterrolebinding open --clusterrole=system:discovery --group=system:unauthenticated");
  const anonymous = async (path: string) => (await request.get(servers.url + path)).status();
  await expect.poll(() => anonymous("/api")).toBe(200);
  issuer.state = "failing";
  servers.write("file", "");
  await master.prints(/keeping the previous authentication configuration/);
  expect(await servers.whoIs(token)).toHaveProperty("username", "jane");

  const userValidationRules = [{ expression: "user.username != 'jane'", message: "Jane has left" }];
  servers.write("file", configuration([{ ...authenticator(issuer), userValidationRules }], { enabled: false }));
  await expect.poll(() => servers.whoIs(token)).toBe(401);
  expect(await servers.whoIs(await issuer.token({ sub: "omar" }))).toHaveProperty("username", "omar");
  expect([await anonymous("/api"), await anonymous("/livez")]).toEqual([401, 200]);
  servers.write(
    "review",
    JSON.stringify({ apiVersion: "authentication.k8s.io/v1", kind: "TokenReview", spec: { token } }),
  );
  expect(await servers.admin("create -f review --raw /apis/authentication.k8s.io/v1/tokenreviews")).toContain(
    "Jane has left",
  );
  expect(master.stderr).not.toContain(token);
});
