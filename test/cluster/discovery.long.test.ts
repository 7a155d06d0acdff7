/** Bootstrap by discovery instead of a static initial cluster. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { bytes, get, put, withClient } from "../support/client.ts";
import { methods } from "../../src/client/methods.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { DiscoveryFixture, mayServeDns, namesAt, zoneOfThree } from "../support/discovery.ts";
import { freePorts, program, runAsync, ServerProcess } from "../support/process.ts";
import { V2Service } from "../support/v2-service.ts";

let discovery: DiscoveryFixture;
beforeEach(() => {
  discovery = new DiscoveryFixture();
});
afterEach(() => discovery.close());

async function allReady(): Promise<void> {
  for (const member of discovery.members) {
    if (!(await member.waitUntilReady())) throw new Error(`a member did not become ready:\n${member.lines.join("\n")}`);
  }
}

test("members bootstrap a cluster through a discovery service, which rejects later members", async () => {
  await discovery.openRegistry(undefined, "blue", "3");
  const [m1] = await Promise.all(["m1", "m2", "m3"].map((name) => discovery.register(name, "blue")));
  await allReady();
  expect(await namesAt(m1.endpoint)).toEqual(["m1", "m2", "m3"]);
  expect(m1.lines.some((line) => line.includes("discovery joined cluster successfully"))).toBe(true);

  const late = await discovery.register("m4", "blue");
  expect(await late.exit()).toBe(1);
  expect(late.lines.join("\n")).toContain("failed to join discovery cluster (discovery: cluster is full)");

  // A member that has data does not need the discovery service.
  await discovery.registry?.kill();
  await m1.stop();
  const restarted = await discovery.register("m1", "blue", undefined, [
    `--listen-peer-urls=${m1.peerUrl}`,
    `--initial-advertise-peer-urls=${m1.peerUrl}`,
  ]);
  expect(await restarted.waitUntilReady()).toBe(true);
  expect(restarted.lines.join("\n")).toContain("discovery token is ignored since cluster already initialized");
});

test.each([
  ["3x", "discovery: size key is bad"],
  ["0", "discovery: size key is bad"],
  ["-1", "discovery: size key is bad"],
])("an invalid cluster size %j in the discovery service is an error", async (size, text) => {
  await discovery.openRegistry(undefined, "bad", size);
  const member = await discovery.register("m1", "bad");
  expect(await member.exit()).toBe(1);
  expect(member.lines.join("\n")).toContain(`failed to join discovery cluster (${text})`);
});

test("an unknown token is rejected, and an unresponsive discovery service is retried", async () => {
  await discovery.openRegistry(undefined, "known", "1");
  const unknown = await discovery.register("m1", "unknown");
  expect(await unknown.exit()).toBe(1);
  expect(unknown.lines.join("\n")).toContain("(discovery: size key not found)");
  expect(unknown.lines.join("\n")).toContain("discovery token was already used");

  discovery.registry?.signal("SIGSTOP");
  const member = await discovery.register("m2", "known", undefined, ["--discovery-request-timeout=100ms"]);
  expect(await member.waitForLine("retry connecting to discovery service")).toBe(true);
  discovery.registry?.signal("SIGCONT");
  expect(await member.waitUntilReady()).toBe(true);
});

test("two members with the same name do not bootstrap a cluster", async () => {
  await discovery.openRegistry(undefined, "twins", "2");
  const duplicates = await Promise.all(
    ["a", "b"].map((folder) => discovery.register(folder, "twins", undefined, ["--name=m1"])),
  );
  expect(await Promise.race(duplicates.map((duplicate) => duplicate.exit()))).toBe(1);
});

test("a discovery service with authentication requires the correct password", async () => {
  await discovery.openRegistry(undefined, "closed", "1");
  const registry = discovery.registry!;
  await withClient(registry.endpoint, async (client) => {
    await client.call(methods.userAdd, { name: "root", password: "secret" });
    await client.call(methods.userGrantRole, { user: "root", role: "root" });
    await client.call(methods.authEnable, {});
  });
  const member = await discovery.register("m1", "closed", undefined, [
    "--discovery-user=root",
    "--discovery-password=secret",
  ]);
  expect(await member.waitUntilReady()).toBe(true);
  const rejected = await discovery.register("m2", "closed", undefined, [
    "--discovery-user=root",
    "--discovery-password=x",
  ]);
  expect(await rejected.exit()).toBe(1);
  expect(rejected.lines.join("\n")).toContain("authentication failed");
});

test.skipIf(certificatesMissing !== undefined)("a discovery service with TLS is trusted only with its CA", async () => {
  const authority = new CertificateAuthority(discovery.folder);
  const pair = authority.sign("registry", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  const [client, peer] = await freePorts(2);
  const url = `https://127.0.0.1:${client}`;
  discovery.registry = await ServerProcess.start({
    dataDir: `${discovery.folder}/registry`,
    ports: { client, peer },
    args: [
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--cert-file=${pair.cert}`,
      `--key-file=${pair.key}`,
      `--trusted-ca-file=${authority.cert}`,
    ],
  });
  const files = [`--cert=${pair.cert}`, `--key=${pair.key}`, `--cacert=${authority.cert}`];
  const put = ["put", "/_etcd/registry/secret/_config/size", "1"];
  expect(await runAsync(program("etcdctl"), [`--endpoints=${url}`, ...files, ...put])).toMatchObject({ code: 0 });
  const start = (name: string, more: readonly string[]): Promise<ServerProcess> =>
    ServerProcess.launch({
      dataDir: `${discovery.folder}/${name}`,
      bootstrapFlags: ["--discovery-token=secret", `--discovery-endpoints=${url}`],
      args: ["--discovery-request-timeout=200ms", ...more],
    });
  const untrusting = await start("m1", []);
  discovery.members.push(untrusting);
  expect(await untrusting.waitForLine("retry connecting to discovery service")).toBe(true);
  // An attempt may time out before its handshake has failed.
  await expect.poll(() => untrusting.lines.join("\n"), { timeout: 60_000 }).toMatch(/x509|certificate/);
  const trusting = await start(
    "m2",
    files.map((flag) => flag.replace("--", "--discovery-")),
  );
  discovery.members.push(trusting);
  expect(await trusting.waitUntilReady()).toBe(true);
});

test.skipIf(!mayServeDns()).each([[""], ["blue"]])(
  "members bootstrap from SRV records with service name %j, and etcdctl discovers them",
  async (serviceName) => {
    const { ports, zone } = await zoneOfThree(serviceName === "" ? "" : `-${serviceName}`);
    await discovery.openDns(zone);
    await Promise.all(ports.map((each, index) => discovery.startBySrv(`m${index + 1}`, each, { serviceName })));
    await allReady();
    expect(await namesAt(discovery.members[0].endpoint)).toEqual(["m1", "m2", "m3"]);
    await withClient(discovery.members[1].endpoint, (client) => put(client, "k", "found"));
    expect(await withClient(discovery.members[2].endpoint, (client) => get(client, "k"))).toBe("found");

    const etcdctl = discovery.withDns(program("etcdctl"));
    const flags = ["--discovery-srv=quorate.test", `--discovery-srv-name=${serviceName}`];
    expect(await runAsync(etcdctl, [...flags, "get", "k"])).toMatchObject({ code: 0, stdout: "k\nfound\n" });
    const strict = await runAsync(etcdctl, [
      ...flags,
      "--insecure-discovery=false",
      "--command-timeout=100ms",
      "get",
      "k",
    ]);
    expect(strict.stderr).toContain(
      `ignoring discovered insecure endpoint "http://m1.quorate.test.:${ports[0].client}"`,
    );
  },
);

test.skipIf(!mayServeDns())("SRV records that do not list this member are rejected", async () => {
  const { ports, zone } = await zoneOfThree();
  await discovery.openDns({ ...zone, addresses: { ...zone.addresses, "other.quorate.test": ["127.0.0.9"] } });
  const member = await discovery.startBySrv("m1", ports[0], { host: "other.quorate.test" });
  expect(await member.exit()).toBe(1);
  expect(member.lines.join("\n")).toContain('cannot find local etcd member \\"m1\\" in SRV records');
});

test.skipIf(!mayServeDns())(
  "a member that advertises a host name joins a cluster that lists it by IP address",
  async () => {
    const { ports, zone } = await zoneOfThree();
    await discovery.openDns(zone);
    const one = await ServerProcess.start({ dataDir: `${discovery.folder}/one` });
    discovery.members.push(one);
    const url = (host: string): string => `http://${host}:${ports[0].peer}`;
    await withClient(one.endpoint, (client) => client.call(methods.memberAdd, { peerURLs: [url("127.0.0.1")] }));
    const two = await ServerProcess.launch({
      dataDir: `${discovery.folder}/two`,
      ports: ports[0],
      command: discovery.withDns(program("etcd")),
      bootstrapFlags: [`--initial-cluster=default=${one.peerUrl},two=${url("m1.quorate.test")}`],
      args: [
        "--name=two",
        "--initial-cluster-state=existing",
        `--initial-advertise-peer-urls=${url("m1.quorate.test")}`,
      ],
    });
    discovery.members.push(two);
    expect(await two.waitUntilReady()).toBe(true);
    await withClient(two.endpoint, (client) => client.call(methods.range, { key: bytes("k") }, { timeoutMs: 60_000 }));
  },
);

describe("a v2 discovery service", () => {
  let service: V2Service;
  beforeEach(async () => {
    service = await V2Service.start();
    service.set("/token/_config/size", "2");
  });
  afterEach(() => service.close());

  test("members bootstrap a cluster through it, and later members are rejected", async () => {
    const [m1] = await Promise.all(["m1", "m2"].map((name) => discovery.registerAtV2(name, `${service.url}/token`)));
    await allReady();
    expect(await namesAt(m1.endpoint)).toEqual(["m1", "m2"]);
    const late = await discovery.registerAtV2("m3", `${service.url}/token`);
    expect(await late.exit()).toBe(1);
    expect(late.lines.join("\n")).toContain("failed to join discovery cluster (discovery: cluster is full)");
  });

  test("requests go through a proxy, are retried after an error, and follow redirects", async () => {
    const rejected = new Set<string>();
    service.intercept = ({ url = "" }, response) => {
      const [path] = url.split("?");
      if (path.endsWith("/size") && !rejected.has(path)) {
        rejected.add(path);
        response.writeHead(503).end();
        return true;
      }
      if (!path.includes("/moved")) return false;
      response.writeHead(307, { Location: url.replace("/moved", "/token") }).end();
      return true;
    };
    service.set("/token/_config/size", "1");
    const proxy = `--discovery-proxy=${service.url.replace("http://", "")}`;
    // The service's host does not exist, so only the proxy can serve it.
    await discovery.registerAtV2("m1", "http://discovery.invalid/moved", undefined, [proxy]);
    await allReady();
    expect(service.targets[0]).toBe(
      "GET http://discovery.invalid/moved/_config/size?quorum=false&recursive=false&sorted=false",
    );
    expect(discovery.members[0].lines.join("\n")).toContain("retry connecting to discovery service");
  });
});
