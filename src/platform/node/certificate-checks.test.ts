import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { DnsServer } from "../../../test/support/dns-server.ts";
import { alternativeNames, makeCertificate } from "../../../test/support/generated-certificates.ts";
import { parseCertificate } from "../../x509/certificate.ts";
import { checkClientAddress } from "./certificate-checks.ts";
import { NodeResolver } from "./resolver.ts";

let folder: string;
let server: DnsServer;
let resolver: NodeResolver;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorate-checks-"));
  const [hosts, nsswitch, resolvConf] = ["hosts", "nsswitch.conf", "resolv.conf"].map((name) => join(folder, name));
  writeFileSync(hosts, "10.0.0.1 node-1 node-1.internal m1.example.com\n");
  writeFileSync(nsswitch, "hosts: files dns\n");
  writeFileSync(resolvConf, "options timeout:1 attempts:1\n");
  server = await DnsServer.start({
    addresses: { "forward.example.com": ["10.0.0.2", "2001:db8::2"] },
    names: {
      "3.0.0.10.in-addr.arpa": ["first.example.com", "second.example.com"],
      [`2.${"0.".repeat(23)}8.b.d.0.1.0.0.2.ip6.arpa`]: ["v6.example.com"],
    },
    silent: ["silent.example.com"],
  });
  resolver = new NodeResolver({ servers: [server.address], hosts, nsswitch, resolvConf });
});

afterAll(async () => {
  await server.close();
  rmSync(folder, { recursive: true });
});

async function check(address: string, ...names: readonly string[]): Promise<string> {
  const certificate = parseCertificate(makeCertificate({ extensions: [alternativeNames(...names)] }).der);
  return checkClientAddress(certificate, address, resolver).then(
    () => "accepted",
    (error: Error) => error.message,
  );
}

test.each([
  ["the last name of its line in the hosts file", "10.0.0.1", ["DNS:m1.example.com"]],
  ["a wildcard that matches that name", "10.0.0.1", ["DNS:*.example.com"]],
  ["a name that resolves to it", "10.0.0.2", ["DNS:other.example.com", "DNS:forward.example.com"]],
  ["a name that resolves to it, by IPv6", "2001:db8::2", ["DNS:forward.example.com"]],
  ["the second name that a name server has for it", "10.0.0.3", ["DNS:second.example.com"]],
  ["a name that a name server has for its IPv6 address", "2001:db8::2", ["DNS:v6.example.com"]],
  ["a name whose lookup times out, and its own name", "10.0.0.1", ["DNS:silent.example.com", "DNS:node-1"]],
  ["its address and unrelated names", "10.0.0.9", ["DNS:other.example.com", "IP:10.0.0.9"]],
  ["its address as IPv6", "10.0.0.9", ["IP:::ffff:10.0.0.9"]],
])("a peer is accepted if its certificate is for %s", async (_what, address, names) => {
  expect(await check(address, ...names)).toBe("accepted");
});

test("other peers are rejected with etcd's message, including any lookup error", async () => {
  const expected = 'tls: "10.0.0.3" does not match any of DNSNames ["forward.example.com"]';
  expect(await check("10.0.0.3", "DNS:forward.example.com")).toBe(expected);
  const unknown = await check("10.0.0.3", "DNS:nobody.example.com");
  expect(unknown).toBe(
    `tls: "10.0.0.3" does not match any of DNSNames ["nobody.example.com"] (lookup nobody.example.com on ${server.address}: no such host)`,
  );
  expect(await check("10.0.0.3", "IP:10.0.0.4")).toBe("x509: certificate is valid for 10.0.0.4, not 10.0.0.3");
});
