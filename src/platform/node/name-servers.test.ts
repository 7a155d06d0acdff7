/** Lookups against local DNS servers that refuse queries, respond slowly or never respond. */
import { afterEach, expect, test } from "vitest";
import { DnsServer, type Zone } from "../../../test/support/dns-server.ts";
import { NodeResolver } from "./resolver.ts";

const servers: DnsServer[] = [];
const zone: Zone = { addresses: { "m1.example.com": ["10.0.0.1", "fd00::1"], "m4.example.com": ["10.0.0.4"] } };

afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
});

/** A resolver that queries one server per zone, in order, and uses no system source. */
async function resolver(...zones: readonly Zone[]): Promise<NodeResolver> {
  for (const each of zones) servers.push(await DnsServer.start(each));
  const none = "/dev/null";
  return new NodeResolver({
    servers: servers.map(({ address }) => address),
    hosts: none,
    resolvConf: none,
    nsswitch: none,
  });
}

test("a refused query falls back to the next server", async () => {
  const names = await resolver({ refuses: true }, zone);
  expect(await names.lookupAddresses("m1.example.com")).toEqual(["10.0.0.1", "fd00::1"]);
});

test("a silent server delays a lookup briefly, not for its whole timeout", async () => {
  const names = await resolver({ silent: ["m1.example.com"] }, zone);
  const startMs = performance.now();
  expect(await names.addressesToDial("m1.example.com", 2000)).toEqual(["10.0.0.1", "fd00::1"]);
  expect(performance.now() - startMs).toBeLessThan(1500);
});

test("a response that arrives after the query was resent is accepted", async () => {
  const names = await resolver({ ...zone, delayMs: 1200 });
  expect(await names.lookupAddresses("m4.example.com")).toEqual(["10.0.0.4"]);
});

test("a response that arrives after a dial timed out serves the next dial", async () => {
  const names = await resolver({ ...zone, delayMs: 200 });
  await expect(names.addressesToDial("m4.example.com", 100)).rejects.toThrow("lookup m4.example.com: i/o timeout");
  expect(await names.addressesToDial("m4.example.com", 5000)).toEqual(["10.0.0.4"]);
  expect(servers[0].queries).toEqual(["m4.example.com 1", "m4.example.com 28"]);
});

test('"no such host" from the second server does not override a late response from the first', async () => {
  const names = await resolver({ ...zone, delayMs: 500 }, {});
  expect(await names.lookupAddresses("m4.example.com")).toEqual(["10.0.0.4"]);
});

test("a server that never responds for IPv6 does not block the IPv4 result", async () => {
  const names = await resolver({ ...zone, silent: ["m1.example.com 28"] });
  expect(await names.lookupAddresses("m1.example.com")).toEqual(["10.0.0.1"]);
});
