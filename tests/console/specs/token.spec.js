import { generateKeyPairSync, sign } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { launch } from "../cluster.js";
import { button, expect, field, review, test } from "../fixtures.js";

const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });

function token(claims) {
  const encode = (object) => Buffer.from(JSON.stringify(object)).toString("base64url");
  const signed = `${encode({ alg: "RS256", kid: "key" })}.${encode({ iss: "issuer", aud: "trimaran", iat: 1, ...claims })}`;
  return `${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`;
}

test("a user logs in to a single node with an access token @short", async ({ page, expectedFailures }) => {
  const directory = mkdtempSync(join(tmpdir(), "trimaran-console-"));
  const key = { ...publicKey.export({ format: "jwk" }), kid: "key", alg: "RS256" };
  writeFileSync(join(directory, "keys.json"), JSON.stringify({ keys: [key] }));
  const settings = [
    "http.authentication=basic,bearer",
    "super.users=User:operator",
    `sasl.oauthbearer.jwks.endpoint.url=file://${directory}/keys.json`,
    "sasl.oauthbearer.expected.issuer=issuer",
    "sasl.oauthbearer.expected.audience=trimaran",
  ];
  const server = await launch("server", ...settings);
  try {
    expectedFailures.push(401);
    await page.goto(`${server.url}/console/`);
    await button(page, "Token").click();
    const now = Math.floor(Date.now() / 1000);
    await field(page, "Access token").fill(token({ sub: "operator", exp: now - 3600 }));
    await button(page, "Log in").click();
    await expect(page.getByRole("alert")).toContainText("Authentication failed");
    await review(page, "login-token");
    await field(page, "Access token").fill(token({ sub: "operator", exp: now + 3600 }));
    await button(page, "Log in").click();
    await expect(page.getByRole("complementary")).toContainText("operator");
    await expect(page.getByRole("region", { name: "Nodes" })).toContainText("Broker 1");
  } finally {
    // An open page keeps polling, and would log an error for each request that it sends to the stopped node.
    await page.close();
    await server.stop();
    rmSync(directory, { recursive: true });
  }
});
