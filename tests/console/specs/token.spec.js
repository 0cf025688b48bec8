import { spawn } from "node:child_process";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { program, stop } from "../cluster.js";
import { button, expect, field, review, test } from "../fixtures.js";

const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });

function token(claims) {
  const encode = (object) => Buffer.from(JSON.stringify(object)).toString("base64url");
  const signed = `${encode({ alg: "RS256", kid: "key" })}.${encode({ iss: "issuer", aud: "trimaran", iat: 1, ...claims })}`;
  return `${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`;
}

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

test("a user logs in to a single node with an access token", async ({ page, expectedFailures }) => {
  const directory = mkdtempSync(join(tmpdir(), "trimaran-console-"));
  const key = { ...publicKey.export({ format: "jwk" }), kid: "key", alg: "RS256" };
  writeFileSync(join(directory, "keys.json"), JSON.stringify({ keys: [key] }));
  const [http, kafka, interNode, controller] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
  const settings = [
    "node.id=1",
    "process.roles=broker,controller",
    `listeners=HTTP://${http},PLAINTEXT://${kafka},INTER_NODE://${interNode},CONTROLLER://${controller}`,
    "controller.listener.names=CONTROLLER",
    `controller.quorum.voters=1@${controller}`,
    `log.dirs=${directory}/data`,
    "http.authentication=basic,bearer",
    "super.users=User:operator",
    `sasl.oauthbearer.jwks.endpoint.url=file://${directory}/keys.json`,
    "sasl.oauthbearer.expected.issuer=issuer",
    "sasl.oauthbearer.expected.audience=trimaran",
  ];
  writeFileSync(join(directory, "server.properties"), settings.join("\n"));
  const server = spawn(program("trimaran-server"), ["server.properties"], { cwd: directory, stdio: "ignore" });
  try {
    await expect(async () => expect((await fetch(`http://${http}/readyz`)).status).toBe(200)).toPass({
      timeout: 60_000,
    });
    expectedFailures.push(401);
    await page.goto(`http://${http}/console/`);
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
    await stop(server);
    rmSync(directory, { recursive: true });
  }
});
