/** HTTPS_PROXY and HTTP_PROXY between members. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { get, put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { ForwardProxy, proxiedHost } from "../support/forward-proxy.ts";
import { freePorts, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

let folder: string;
let proxy: ForwardProxy;
let members: ServerProcess[];

beforeEach(() => {
  folder = temporaryFolder();
  proxy = new ForwardProxy();
  members = [];
});

afterEach(async () => {
  await Promise.all(members.map((member) => member.kill()));
  proxy.close();
  removeFolder(folder);
});

/** Starts two members of three. Unless `isDirect`, their advertised ports exist only in the proxy. */
async function launch(
  env: Record<string, string>,
  { scheme = "http", isDirect = false, flags = [] as string[] } = {},
): Promise<void> {
  const listening = await freePorts(3);
  const advertised = isDirect ? listening : await freePorts(3);
  const urls = advertised.map((port) => `${scheme}://${proxiedHost}:${port}`);
  const bootstrapFlags = [`--initial-cluster=${urls.map((url, index) => `m${index}=${url}`).join(",")}`];
  for (const index of [0, 1]) {
    proxy.routes.set(advertised[index], listening[index]);
    const args = [
      `--name=m${index}`,
      `--listen-peer-urls=${scheme}://127.0.0.1:${listening[index]}`,
      `--initial-advertise-peer-urls=${urls[index]}`,
      ...flags,
    ];
    members.push(await ServerProcess.launch({ dataDir: `${folder}/${index}`, args, bootstrapFlags, env }));
  }
}

async function expectReplication(): Promise<void> {
  for (const member of members) expect(await member.waitUntilReady(), member.lines.join("\n")).toBe(true);
  const value = "x".repeat(500_000);
  await eventually("a write succeeds", () => withClient(members[0].endpoint, (client) => put(client, "a", value)));
  expect(await withClient(members[1].endpoint, (client) => get(client, "a"))).toBe(value);
}

test.skipIf(certificatesMissing !== undefined).each([
  ["http", "http"],
  ["http", "https"],
  ["https", "http"],
  ["https", "https"],
])("%s peers replicate through an %s proxy", async (scheme, proxyScheme) => {
  const authority = new CertificateAuthority(folder);
  const pair = authority.sign("peer", {
    usage: ["serverAuth", "clientAuth"],
    names: ["DNS:localhost", "IP:127.0.0.1"],
  });
  const address = await proxy.listenHttp(proxyScheme === "https" ? pair : undefined);
  const tls = [
    `--peer-cert-file=${pair.cert}`,
    `--peer-key-file=${pair.key}`,
    `--peer-trusted-ca-file=${authority.cert}`,
  ];
  const env = { [`${scheme}_proxy`]: `${proxyScheme}://ann:secret@${address}`, SSL_CERT_FILE: authority.cert };
  await launch(env, { scheme, flags: scheme === "https" ? tls : [] });
  await expectReplication();
  expect(proxy.requests.some((request) => request.startsWith("CONNECT"))).toBe(scheme === "https");
  expect([...proxy.credentials]).toEqual(["ann:secret"]);
});

test.each(["deny", "hang"] as const)("peers with a direct route do not depend on the proxy: %s", async (verdict) => {
  proxy.policy = () => verdict;
  await launch({ HTTP_PROXY: await proxy.listenHttp() }, { isDirect: true });
  await expectReplication();
});

test("a proxy's 403 is not mistaken for removal from the cluster", async () => {
  proxy.policy = (request) => (request.includes("/raft") ? "deny" : "allow");
  await launch({ HTTP_PROXY: await proxy.listenHttp() });
  await eventually("a Raft message is denied", () => proxy.requests.some((request) => request.startsWith("POST")));
  proxy.policy = () => "allow";
  await expectReplication();
});
