import { promises as dns } from "node:dns";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, expect, onTestFinished, test, vi } from "vitest";
import { DnsServer, type Zone } from "../../../test/support/dns-server.ts";
import { NodeResolver } from "./resolver.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-names-"));
const [hosts, resolvConf, nsswitch] = ["hosts", "resolv.conf", "nsswitch.conf"].map((name) => join(folder, name));
let server: DnsServer | undefined;

const example: Zone = {
  addresses: { "m1.example.com": ["127.0.0.1", "127.0.0.9", "::1"], "etcd.1.example.com": ["127.0.0.5"] },
  services: {
    "_etcd-server._tcp.example.com": [
      { target: "m2.example.com", port: 2, priority: 20 },
      { target: "m1.example.com", port: 1, priority: 10 },
    ],
  },
};

afterEach(async () => {
  await server?.close();
  server = undefined;
});

afterAll(() => rmSync(folder, { recursive: true }));

/** A resolver that queries a local test server and uses no system source. */
async function resolver(zone = example): Promise<NodeResolver> {
  server = await DnsServer.start(zone);
  writeFileSync(hosts, "127.0.0.7 m7.example.com m7\n::1 localhost\n");
  writeFileSync(resolvConf, "search a.test example.com\noptions ndots:3 timeout:1 attempts:1\n");
  writeFileSync(nsswitch, "hosts: files dns\n");
  return new NodeResolver({ servers: [server.address], hosts, resolvConf, nsswitch });
}

test.each(["darwin", "win32"] as const)("on %s, names and name servers come from the system", async (platform) => {
  server = await DnsServer.start(example);
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, "platform", "get").mockReturnValue(platform);
  vi.spyOn(dns, "getServers").mockReturnValue([server.address]);
  vi.spyOn(dns, "lookup").mockResolvedValue([{ address: "127.0.0.3", family: 4 }] as never);
  const names = new NodeResolver({ resolvConf: join(folder, "missing") });
  const concurrent = ["a.vpn.test", "b.vpn.test"].map((name) => names.lookupAddresses(name));
  expect(await Promise.all(concurrent)).toEqual([["127.0.0.3"], ["127.0.0.3"]]);
  expect(await names.lookupServices("_etcd-server._tcp.example.com")).toHaveLength(2);
});

test("SRV records are sorted by priority and fully qualified; a short name uses the search domains", async () => {
  const names = await resolver();
  const expected = [
    { target: "m1.example.com.", port: 1, priority: 10, weight: 0 },
    { target: "m2.example.com.", port: 2, priority: 20, weight: 0 },
  ];
  expect(await names.lookupServices("_etcd-server._tcp.example.com")).toEqual(expected);
  expect(await names.lookupServices("_etcd-server._tcp")).toEqual(expected);
});

test("a host resolves to its addresses, and an IP address to itself", async () => {
  const names = await resolver();
  const found = await names.lookupAddresses("m1.example.com");
  expect([...found.slice(0, 2).toSorted(), found[2]]).toEqual(["127.0.0.1", "127.0.0.9", "::1"]);
  expect(await names.lookupAddresses("::1")).toEqual(["::1"]);
  expect(await names.lookupAddresses("etcd.1")).toEqual(["127.0.0.5"]);
});

test("the hosts file takes precedence, and localhost has both families even if the file lists one", async () => {
  const names = await resolver();
  expect(await names.lookupAddresses("M7")).toEqual(["127.0.0.7"]);
  expect(await names.lookupAddresses("localhost")).toEqual(["::1", "127.0.0.1"]);
  expect(server?.queries).toEqual([]);
});

test("an unknown name is rejected with Go's message", async () => {
  const names = await resolver();
  await expect(names.lookupServices("_etcd-client._tcp.example.com")).rejects.toMatchObject({
    name: "NetworkError",
    code: "ENOTFOUND",
    message: `lookup _etcd-client._tcp.example.com on ${server?.address}: no such host`,
  });
  await expect(names.lookupAddresses("m9.example.com")).rejects.toThrow("no such host");
});

test.each(["127.1", "010.0.0.1", "user:secret@m1.example.com", "a b", "-x.example.com", "", "m1.invalid"])(
  "the invalid name %j is rejected without a query",
  async (host) => {
    const names = await resolver();
    await expect(names.lookupAddresses(host)).rejects.toThrow(`lookup ${host}: no such host`);
    expect(server?.queries).toEqual([]);
  },
);

test("lookups that get no response do not block other lookups", async () => {
  const silent = Array.from({ length: 8 }, (_, number) => `dead${number}.example.com`);
  const names = await resolver({ ...example, silent });
  let haveSettled = false;
  const unanswered = Promise.allSettled(silent.map((name) => names.lookupAddresses(name))).then((results) => {
    haveSettled = true;
    return results;
  });
  expect(await names.lookupAddresses("etcd.1.example.com")).toEqual(["127.0.0.5"]);
  expect(haveSettled).toBe(false);
  for (const result of await unanswered)
    expect(result).toMatchObject({ reason: { message: expect.stringMatching(/i\/o timeout/) } });
});

test("a dial uses the cached result while the server is silent, and fails if the host does not exist", async () => {
  const names = await resolver();
  const host = "etcd.1.example.com";
  expect(await names.addressesToDial(host, 5000)).toEqual(["127.0.0.5"]);
  server!.zone = { silent: [host] };
  expect(await names.addressesToDial(host, 5000)).toEqual(["127.0.0.5"]);
  const startMs = performance.now();
  for (let dial = 0; dial < 20; dial++) await names.addressesToDial(host, 5000);
  expect(performance.now() - startMs).toBeLessThan(2000); // only the first dial waits for the server
  server!.zone = {};
  const later = new NodeResolver({ servers: [server!.address], hosts, resolvConf, nsswitch });
  await expect(later.addressesToDial(host, 5000)).rejects.toThrow("no such host");
});

test("the address that last connected comes first", async () => {
  const names = await resolver();
  names.recordConnected("m1.example.com", "::1");
  expect((await names.addressesToDial("m1.example.com", 5000))[0]).toBe("::1");
});
