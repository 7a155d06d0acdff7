/** Three real members with TLS for clients and peers. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing, type Pair } from "../support/certificates.ts";
import { freePorts, defaultTimeoutMs, removeFolder, temporaryFolder } from "../support/process.ts";
import { clientFlags, etcdctl, httpsRequest, mutualTlsFlags, TlsMember } from "../support/tls-member.ts";

const title = `a cluster under TLS${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  let folder: string;
  let authority: CertificateAuthority;
  let server: Pair;
  let client: Pair;
  const running: TlsMember[] = [];

  beforeAll(() => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    server = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
    client = authority.sign("k8sclient");
  });

  afterEach(async () => {
    for (const member of running.splice(0)) await member.kill();
  });

  afterAll(() => removeFolder(folder));

  test("elects a leader, replicates writes, survives a member restart, and rejects unauthorized peers", async () => {
    const ports = await freePorts(6);
    const pairOf = (index: number): [number, number] => [ports[2 * index], ports[2 * index + 1]];
    const initialCluster = [0, 1, 2].map((index) => `m${index}=https://127.0.0.1:${pairOf(index)[1]}`).join(",");
    const flags = [...mutualTlsFlags(server, authority), "--peer-cert-allowed-cn=server"];
    const launch = (index: number): Promise<TlsMember> =>
      TlsMember.launch({ folder, name: `m${index}`, ports: pairOf(index), peerScheme: "https", initialCluster, flags });
    for (const index of [0, 1, 2]) running.push(await launch(index));
    for (const member of running) await member.ready();
    const all = `--endpoints=${running.map(({ endpoint }) => endpoint).join(",")}`;
    const identity = clientFlags(authority, client);
    expect(etcdctl([all, ...identity, "put", "a", "b"]).stdout).toBe("OK\n");
    for (const { endpoint } of running) {
      expect(etcdctl([`--endpoints=${endpoint}`, ...identity, "get", "a"]).stdout).toBe("a\nb\n");
    }
    await running[2].kill();
    // The stopped member may have been the leader.
    const deadline = performance.now() + defaultTimeoutMs;
    while (etcdctl([all, ...identity, "put", "c", "d"]).code !== 0) expect(performance.now()).toBeLessThan(deadline);
    running[2] = await launch(2);
    await running[2].ready();
    expect(etcdctl([`--endpoints=${running[2].endpoint}`, ...identity, "get", "c"]).stdout).toBe("c\nd\n");
    const cluster = etcdctl([`--endpoints=${running[0].endpoint}`, ...identity, "endpoint", "health", "--cluster"]);
    expect(cluster.code, cluster.stderr).toBe(0);

    const request = { port: running[0].peerPort, path: "/version", authority };
    await expect(httpsRequest(request)).rejects.toThrow();
    await expect(httpsRequest({ ...request, pair: client })).rejects.toThrow(); // not an allowed name
    expect((await httpsRequest({ ...request, pair: server })).status).toBe(200);
    expect(await running[0].waitForLine("rejected connection on peer endpoint")).toBe(true);
  });

  test("members with certificates from different CAs reject each other", async () => {
    const otherAuthority = new CertificateAuthority(folder, "stranger");
    const otherPair = otherAuthority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
    const ports = await freePorts(4);
    const initialCluster = `m0=https://127.0.0.1:${ports[1]},m1=https://127.0.0.1:${ports[3]}`;
    const common = { folder, peerScheme: "https", initialCluster } as const;
    const [one, other] = [
      await TlsMember.launch({
        ...common,
        name: "m0",
        ports: [ports[0], ports[1]],
        flags: mutualTlsFlags(server, authority),
      }),
      await TlsMember.launch({
        ...common,
        name: "m1",
        ports: [ports[2], ports[3]],
        flags: mutualTlsFlags(otherPair, otherAuthority),
      }),
    ];
    running.push(one, other);
    for (const member of [one, other]) {
      expect(await member.waitForLine("rejected connection on peer endpoint")).toBe(true);
      expect(await member.waitForLine("x509: certificate signed by unknown authority")).toBe(true);
      expect(member.log()).not.toContain("ready to serve client requests");
    }
  });
});
