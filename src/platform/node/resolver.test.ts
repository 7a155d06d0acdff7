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

/** Asks a server of our own, and no other source of this machine. */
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

test("SRV records come by priority, with full names; a short name is looked for in the search domains", async () => {
  const names = await resolver();
  const expected = [
    { target: "m1.example.com.", port: 1, priority: 10, weight: 0 },
    { target: "m2.example.com.", port: 2, priority: 20, weight: 0 },
  ];
  expect(await names.lookupServices("_etcd-server._tcp.example.com")).toEqual(expected);
  expect(await names.lookupServices("_etcd-server._tcp")).toEqual(expected);
});

test("a host has its addresses, and an IP is its own", async () => {
  const names = await resolver();
  const found = await names.lookupAddresses("m1.example.com");
  expect([...found.slice(0, 2).toSorted(), found[2]]).toEqual(["127.0.0.1", "127.0.0.9", "::1"]);
  expect(await names.lookupAddresses("::1")).toEqual(["::1"]);
  expect(await names.lookupAddresses("etcd.1")).toEqual(["127.0.0.5"]);
});

test("the hosts file comes first, and localhost is this machine even where the file knows half of it", async () => {
  const names = await resolver();
  expect(await names.lookupAddresses("M7")).toEqual(["127.0.0.7"]);
  expect(await names.lookupAddresses("localhost")).toEqual(["::1", "127.0.0.1"]);
  expect(server?.asked).toEqual([]);
});

test("what nobody knows is refused in Go's words", async () => {
  const names = await resolver();
  await expect(names.lookupServices("_etcd-client._tcp.example.com")).rejects.toMatchObject({
    name: "NetworkError",
    code: "ENOTFOUND",
    message: `lookup _etcd-client._tcp.example.com on ${server?.address}: no such host`,
  });
  await expect(names.lookupAddresses("m9.example.com")).rejects.toThrow("no such host");
});

test.each(["127.1", "010.0.0.1", "user:secret@m1.example.com", "a b", "-x.example.com", "", "m1.invalid"])(
  "%j is no name: nobody is asked for it",
  async (host) => {
    const names = await resolver();
    await expect(names.lookupAddresses(host)).rejects.toThrow(`lookup ${host}: no such host`);
    expect(server?.asked).toEqual([]);
  },
);

test("names that are never answered hold up no other, nor the threads of the disk", async () => {
  const silent = Array.from({ length: 8 }, (_, number) => `dead${number}.example.com`);
  const names = await resolver({ ...example, silent });
  let isOver = false;
  const dead = Promise.allSettled(silent.map((name) => names.lookupAddresses(name))).then((answers) => {
    isOver = true;
    return answers;
  });
  expect(await names.lookupAddresses("etcd.1.example.com")).toEqual(["127.0.0.5"]);
  expect(isOver).toBe(false);
  for (const answer of await dead)
    expect(answer).toMatchObject({ reason: { message: expect.stringMatching(/i\/o timeout/) } });
});

test("who dials gets the last answer while the server is silent, but not when it says that the host is gone", async () => {
  const names = await resolver();
  const host = "etcd.1.example.com";
  expect(await names.addressesToDial(host, 5000)).toEqual(["127.0.0.5"]);
  server!.zone = { silent: [host] };
  expect(await names.addressesToDial(host, 5000)).toEqual(["127.0.0.5"]);
  const begunMs = performance.now();
  for (let dial = 0; dial < 20; dial++) await names.addressesToDial(host, 5000);
  expect(performance.now() - begunMs).toBeLessThan(2000); // only the first waits to see whether the server speaks
  server!.zone = {};
  const later = new NodeResolver({ servers: [server!.address], hosts, resolvConf, nsswitch });
  await expect(later.addressesToDial(host, 5000)).rejects.toThrow("no such host");
});

test("the address that worked comes first", async () => {
  const names = await resolver();
  names.worked("m1.example.com", "::1");
  expect((await names.addressesToDial("m1.example.com", 5000))[0]).toBe("::1");
});
