/** `etcd gateway`: many concurrent connections, members that fail and restart, and invalid configurations. */
import { readFileSync, writeFileSync } from "node:fs";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { get, put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { DiscoveryFixture, mayServeDns } from "../support/discovery.ts";
import {
  freePorts,
  program,
  removeFolder,
  runAsync,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";
import { gatewayErrors, gatewayHelpLines } from "./proxy-command-lines.ts";

let folder: string;
let running: ServerProcess[];

beforeEach(() => {
  folder = temporaryFolder();
  running = [];
});
afterEach(async () => {
  await Promise.all(running.map((server) => server.kill()));
  removeFolder(folder);
});

async function startGateway(args: readonly string[], command = program("etcd")): Promise<ServerProcess> {
  for (let attempt = 1; ; attempt++) {
    const [port] = await freePorts(1);
    const flags = ["gateway", "start", `--listen-addr=127.0.0.1:${port}`, ...args];
    const gateway = ServerProcess.spawn({ command, flags, env: {}, port, peerUrl: "" });
    running.push(gateway);
    if (await gateway.waitForLine("ready to proxy client requests")) return gateway;
    if (attempt === 3) throw new Error(gateway.lines.join("\n"));
  }
}

describe("in front of three members", () => {
  let cluster: TestCluster;
  beforeEach(async () => {
    cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  });
  afterEach(() => cluster.close());

  test("fifty concurrent clients keep working while a member is killed and restarted", async () => {
    const endpoints = cluster.members.map(({ ports }) => `127.0.0.1:${ports.client}`);
    // A list as users write it: with credentials, spaces and a trailing comma.
    const list = `--endpoints=HTTP://root:pass,word@${endpoints.join(", ")},`;
    const gateway = await startGateway([list, "--retry-delay=200ms"]);
    const numbers = Array.from({ length: 50 }, (_, index) => index);
    const work = (round: string) =>
      Promise.all(
        numbers.map((index) =>
          withClient(gateway.endpoint, async (client) => {
            await put(client, `k${index}`, `${round}-${index}`);
            return get(client, `k${index}`);
          }),
        ),
      );
    expect(await work("whole")).toEqual(numbers.map((index) => `whole-${index}`));
    const [victim] = cluster.members;
    await victim.kill();
    await eventually("the remaining members serve", async () => {
      expect(await work("wounded")).toEqual(numbers.map((index) => `wounded-${index}`));
    });
    expect(await gateway.waitForLine('"msg":"deactivated endpoint"')).toBe(true);
    expect(await gateway.waitForLine('"msg":"failed to activate endpoint')).toBe(true);
    await cluster.start(victim);
    expect(await gateway.waitForLine('"msg":"activated"')).toBe(true);
    expect(await work("healed")).toEqual(numbers.map((index) => `healed-${index}`));
    expect(await gateway.stop()).toBe(0);
  });
});

test.each(gatewayErrors)("%j exits with status 1 and etcd's message", (args, stdout, stderr) => {
  const result = runSync(program("etcd"), ["gateway", "start", ...args]);
  expect(result).toMatchObject({ code: 1, stdout });
  expect(result.stderr).toContain(stderr);
});

test.each(gatewayHelpLines)("etcd %s prints etcd's help", (line) => {
  const args = line.split(" ");
  const result = runSync(program("etcd"), args);
  expect(result).toMatchObject({ code: 0, stderr: "" });
  expect(result.stdout).toMatch(/^(gateway related command|start the gateway)\n\nUsage:\n {2}etcd gateway/);
});

test("the gateway rejects itself as an endpoint, under any name (CVE-2020-15114)", async () => {
  for (const endpoint of ["127.0.0.1:23790", "http://localhost:23790"]) {
    const { code, stdout } = runSync(program("etcd"), ["gateway", "start", `--endpoints=${endpoint}`]);
    const host = endpoint.replace(/^http:\/\//, "");
    expect(code).toBe(1);
    expect(stdout).toBe(
      `SRV or endpoint (${host}->127.0.0.1:23790) should not resolve to the gateway listen addr (127.0.0.1:23790)\n`,
    );
  }
  // On a wildcard address the loop cannot be detected from the addresses, only when a connection arrives.
  const [port] = await freePorts(1);
  const flags = ["gateway", "start", `--listen-addr=0.0.0.0:${port}`, `--endpoints=127.0.0.1:${port}`];
  const gateway = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port, peerUrl: "" });
  running.push(gateway);
  expect(await gateway.waitForLine("ready to proxy client requests")).toBe(true);
  await expect(
    withClient(gateway.endpoint, (client) =>
      client.call(methods.range, { key: Uint8Array.of(1) }, { timeoutMs: 2000 }),
    ),
  ).rejects.toThrow();
  expect(await gateway.waitForLine("the endpoint leads back to the gateway itself")).toBe(true);
  expect(await gateway.stop()).toBe(0);
});

describe.skipIf(!mayServeDns())("endpoints from DNS SRV records", () => {
  let discovery: DiscoveryFixture;
  beforeEach(() => {
    discovery = new DiscoveryFixture();
  });
  afterEach(() => discovery.close());

  test("the record with the best priority is used, and the next one if it is unreachable", async () => {
    const [unusedPort] = await freePorts(1);
    const member = await ServerProcess.start({ dataDir: `${folder}/data` });
    running.push(member);
    await discovery.openDns({
      addresses: { "m1.quorate.test": ["127.0.0.1"], "m2.quorate.test": ["127.0.0.1"] },
      services: {
        "_etcd-client._tcp.quorate.test": [
          { target: "m1.quorate.test", port: unusedPort, priority: 0 },
          { target: "m2.quorate.test", port: member.port, priority: 10 },
        ],
      },
    });
    const command = discovery.withDns(program("etcd"));
    const gateway = await startGateway(["--discovery-srv=quorate.test", "--insecure-discovery"], command);
    await withClient(gateway.endpoint, (client) => put(client, "k", "by name"));
    expect(await withClient(member.endpoint, (client) => get(client, "k"))).toBe("by name");
    expect(gateway.lines.join("\n")).toContain(`"deactivated endpoint","address":"m1.quorate.test:${unusedPort}"`);
  });

  test.skipIf(certificatesMissing !== undefined)(
    "a TLS endpoint is used only if its certificate is valid for the discovery domain",
    async () => {
      const authority = new CertificateAuthority(folder);
      const matching = authority.sign("matching", {
        usage: ["serverAuth"],
        names: ["DNS:quorate.test", "IP:127.0.0.1"],
      });
      const foreign = authority.sign("foreign", { usage: ["serverAuth"], names: ["DNS:elsewhere.test"] });
      const start = async (name: string, pair: { cert: string; key: string }): Promise<ServerProcess> => {
        const [client, peerPort] = await freePorts(2);
        const url = `https://127.0.0.1:${client}`;
        const peerUrl = `http://127.0.0.1:${peerPort}`;
        const flags = [
          `--data-dir=${folder}/${name}`,
          `--listen-client-urls=${url}`,
          `--advertise-client-urls=${url}`,
          `--listen-peer-urls=${peerUrl}`,
          `--initial-advertise-peer-urls=${peerUrl}`,
          `--initial-cluster=default=${peerUrl}`,
          `--cert-file=${pair.cert}`,
          `--key-file=${pair.key}`,
        ];
        const member = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port: client, peerUrl });
        running.push(member);
        expect(await member.waitUntilReady()).toBe(true);
        return member;
      };
      const [good, bad] = await Promise.all([start("good", matching), start("bad", foreign)]);
      const target = "m1.quorate.test";
      await discovery.openDns({
        addresses: { [target]: ["127.0.0.1"] },
        services: {
          "_etcd-client-ssl._tcp.quorate.test": [
            { target, port: bad.port },
            { target, port: good.port },
          ],
        },
      });
      const gateway = await startGateway(
        ["--discovery-srv=quorate.test", `--trusted-ca-file=${authority.cert}`, "--retry-delay=100ms"],
        discovery.withDns(program("etcd")),
      );
      const log = gateway.lines.join("\n");
      expect(log).toContain("failed to validate discovered endpoints");
      expect(log).toContain(`"ready to proxy client requests","endpoints":["${target}:${good.port}"]`);
      const ctl = [`--endpoints=https://127.0.0.1:${gateway.port}`, `--cacert=${authority.cert}`];
      expect(await runAsync(program("etcdctl"), [...ctl, "put", "k", "v"])).toMatchObject({ code: 0, stdout: "OK\n" });
      // Endpoints are validated again periodically.
      writeFileSync(matching.cert, readFileSync(foreign.cert));
      writeFileSync(matching.key, readFileSync(foreign.key));
      expect(await gateway.waitForLine('"deactivated endpoint"')).toBe(true);
      expect(gateway.lines.join("\n")).toMatch(/"deactivated endpoint".*certificate is valid for elsewhere.test/);
    },
  );
});
