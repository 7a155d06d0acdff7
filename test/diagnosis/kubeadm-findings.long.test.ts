/** Certificate incidents and outages on three members with kubeadm's files, and their remedies. The tests run in order. */
import { once } from "node:events";
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type TLSSocket } from "node:tls";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing, type Pair, type SignOptions } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, removeFolder, temporaryFolder } from "../support/process.ts";
import { clientFlags, etcdctl, httpsRequest, TlsMember } from "../support/tls-member.ts";
import { PasteShell } from "./paste.ts";
import { expectFindings } from "./quick-doctor.ts";
import { doctor, expectHealthy } from "./support.ts";

describe.skipIf(certificatesMissing)("on kubeadm nodes", () => {
  const server = { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"], days: 300 };
  const members: TlsMember[] = [];
  let folder: string, authority: CertificateAuthority, shell: PasteShell, ports: number[], admin: Pair;
  let endpoint: string, flags: string[];

  const pki = (node: number, file = ""): string => join(folder, `node ${node}`, "pki", file);

  function install(node: number, name: string, { cert, key }: Pair): void {
    copyFileSync(cert, pki(node, `${name}.crt`));
    copyFileSync(key, pki(node, `${name}.key`));
  }

  /** The stand-in for kubeadm installs this certificate. */
  function prepareRenewal(name: string, file: string, subject: string, options: SignOptions): void {
    const { cert, key } = authority.sign(subject, options);
    const copy = `cp '${cert}' "$5/${file}.crt" && cp '${key}' "$5/${file}.key"`;
    shell.standIn("kubeadm", `test "$1 $2 $3 $4" = "certs renew ${name} --cert-dir" && ${copy}`);
  }

  async function launch(node: number): Promise<TlsMember> {
    const files = ["", "peer-"].flatMap((side) => [
      `--${side}cert-file=${pki(node, side ? "etcd/peer.crt" : "etcd/server.crt")}`,
      `--${side}key-file=${pki(node, side ? "etcd/peer.key" : "etcd/server.key")}`,
      `--${side}trusted-ca-file=${pki(node, "etcd/ca.crt")}`,
      `--${side || "client-"}crl-file=${pki(node, `${side || "client-"}crl`)}`,
    ]);
    return (members[node] = await TlsMember.launch({
      folder,
      name: `m${node}`,
      peerScheme: "https",
      ports: [ports[node], ports[node + 3]],
      initialCluster: [0, 1, 2].map((each) => `m${each}=https://127.0.0.1:${ports[each + 3]}`).join(),
      flags: [...files, "--election-timeout=2000"],
      env: { KUBERNETES_SERVICE_HOST: "127.0.0.1" },
    }));
  }

  async function openConnection({ cert, key }: Pair): Promise<TLSSocket> {
    const files = { cert: readFileSync(cert), key: readFileSync(key), ca: readFileSync(authority.cert) };
    const socket = connect({ host: "127.0.0.1", port: ports[0], ...files }).on("error", () => undefined);
    await once(socket.resume(), "secureConnect");
    socket.write("GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n");
    return socket;
  }

  function expectMetric(pattern: RegExp, node = 0): Promise<void> {
    return eventually(
      `/metrics matches ${pattern}`,
      async () => {
        expect((await httpsRequest({ port: ports[node], path: "/metrics", authority, pair: admin })).text).toMatch(
          pattern,
        );
      },
      { pauseMs: 200 },
    );
  }

  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    shell = new PasteShell(folder);
    ports = await freePorts(6);
    admin = authority.sign("admin", { days: 300 });
    for (const node of [0, 1, 2]) {
      mkdirSync(pki(node, "etcd"), { recursive: true });
      copyFileSync(authority.cert, pki(node, "etcd/ca.crt"));
      for (const name of ["client-crl", "peer-crl"]) copyFileSync(authority.revoke(), pki(node, name));
      for (const name of ["server", "peer"]) install(node, `etcd/${name}`, authority.sign(`${name}${node}`, server));
    }
    await Promise.all([0, 1, 2].map(async (node) => (await launch(node)).ready()));
    ({ endpoint } = members[0]);
    flags = clientFlags(authority, admin);
    await eventually(
      "a key is written",
      () => etcdctl([`--endpoints=${endpoint}`, ...flags, "put", "k", "kept"]).code === 0,
    );
  });

  afterAll(async () => {
    await Promise.all(members.map((member) => member.kill()));
    removeFolder(folder);
  });

  test("valid certificates raise no warning, and the CA's expiry is reported with a longer limit", async () => {
    await expectHealthy(endpoint, ...flags);
    await expectMetric(/^quorate_certificate_files_valid\{use="client-crl-file"\} 1$/m);
    await expectMetric(/^quorate_certificate_expiry_timestamp_seconds\{source="loaded",use="peer-cert-file"\} \d/m);
    const { findings } = await doctor(endpoint, ...flags, "--min-cert-validity=9000h");
    expect(findings.find(({ members: names }) => names[0] === "m1")?.evidence).toContainEqual(
      expect.stringMatching(/^--peer-trusted-ca-file: CN=ca, /),
    );
  });

  test("a certificate without its key is reported while the old one is served, and the remedy puts that back", async () => {
    install(0, "etcd/server", authority.sign("soon", { ...server, days: 3 }));
    await expectFindings("expiring-certificate", [{ members: ["m0"] }], endpoint, ...flags);
    copyFileSync(authority.sign("keyless", server).cert, pki(0, "etcd/server.crt"));
    const evidence = [expect.stringContaining("private key does not match public key; still using CN=soon")];
    const found = await expectFindings("certificate-files", [{ members: ["m0"], evidence }], endpoint, ...flags);
    expect(found.findings).toContainEqual(expect.objectContaining({ check: "expiring-certificate", members: ["m0"] }));
    await expectMetric(/^quorate_certificate_files_valid\{use="cert-file"\} 0$/m);
    await shell.paste(found, "certificate-files");
    const repaired = await expectFindings("certificate-files", [], endpoint, ...flags);
    prepareRenewal("etcd-server", "etcd/server", "renewed", server);
    await shell.paste(repaired, "expiring-certificate");
    await expectFindings("expiring-certificate", [], endpoint, ...flags);
  });

  test("the API server's certificate is reported until it has reconnected, and a stranger's is ignored", async () => {
    const name = "kube-apiserver-etcd-client";
    const stranger = new CertificateAuthority(folder, "other").sign("stranger", { isExpired: true });
    await once(await openConnection(stranger), "close").catch(() => undefined);
    install(0, "apiserver-etcd-client", authority.sign(name, { days: 1 }));
    const pair = { cert: pki(0, "apiserver-etcd-client.crt"), key: pki(0, "apiserver-etcd-client.key") };
    let apiServer = await openConnection(pair);
    const summary = `The certificate of the client CN=${name} expires in 24 h`;
    const found = await expectFindings("expiring-certificate", [{ severity: "critical", summary }], endpoint, ...flags);
    await expectMetric(/^quorate_certificate_presented_expiry_timestamp_seconds\{listener="client"\} \d/m);
    prepareRenewal("apiserver-etcd-client", "apiserver-etcd-client", name, { days: 300 });
    shell.standIn("crictl", 'case "$*" in ps*kube-apiserver*) echo api;; ps*etcd*) echo etcd;; esac');
    expect((await shell.paste(found, "expiring-certificate")).calls).toContain("crictl stop --timeout 30 api");
    apiServer.destroy();
    apiServer = await openConnection(pair);
    await expectFindings("expiring-certificate", [], endpoint, ...flags).finally(() => apiServer.destroy());
  });

  test("a peer certificate from another CA is reported before a restart reveals it", async () => {
    install(2, "etcd/peer", new CertificateAuthority(folder, "third").sign("foreign", server));
    const summary = "The peers of m2 will reject its certificate";
    const found = await expectFindings("certificate-files", [{ summary }], endpoint, ...flags);
    await expectMetric(/^quorate_certificate_files_valid\{use="peer-cert-file"\} 0$/m, 2);
    prepareRenewal("etcd-peer", "etcd/peer", "trusted", server);
    await shell.paste(found, "certificate-files");
    await expectFindings("certificate-files", [], endpoint, ...flags);
  });

  test.each([
    ["missing", (path: string) => rmSync(path)],
    ["malformed", (path: string) => writeFileSync(path, "text")],
  ])("a revocation list that is %s is reported", async (_, damage) => {
    const path = pki(1, "peer-crl");
    damage(path);
    const evidence = [expect.stringContaining(`--peer-crl-file ${path}: `)];
    await expectFindings("certificate-files", [{ members: ["m1"], evidence }], endpoint, ...flags);
    await expectMetric(/^quorate_certificate_files_valid\{use="peer-crl-file"\} 0$/m, 1);
    copyFileSync(authority.revoke(), path);
    await expectMetric(/^quorate_certificate_files_valid\{use="peer-crl-file"\} 1$/m, 1);
  });

  test("a revoked peer certificate is reported", async () => {
    const pair = authority.sign("revoked", server);
    install(1, "etcd/peer", pair);
    copyFileSync(authority.revoke(pair), pki(1, "peer-crl"));
    const evidence = [expect.stringContaining("--peer-crl-file revokes CN=revoked")];
    const found = await expectFindings("certificate-files", [{ members: ["m1"], evidence }], endpoint, ...flags);
    prepareRenewal("etcd-peer", "etcd/peer", "peer1", server);
    await shell.paste(found, "certificate-files");
    await expectFindings("certificate-files", [], endpoint, ...flags);
  });

  test("a CA rotation is reported only while it has skipped a member", async () => {
    // It has the old CA's name, as after kubeadm has generated it again.
    const next = new CertificateAuthority(pki(0), "ca");
    const trust = (node: number, ...all: CertificateAuthority[]): void =>
      writeFileSync(pki(node, "etcd/ca.crt"), all.map(({ cert }) => readFileSync(cert, "utf8")).join(""));
    const expectReported = (...names: string[]) =>
      expectFindings(
        "certificate-files",
        names.map((name) => ({ members: [name] })),
        endpoint,
        ...flags,
      );
    trust(1, authority, next);
    await expectReported();
    install(1, "etcd/peer", next.sign("peer1", server));
    await expectReported("m1");
    for (const node of [0, 2]) trust(node, next, authority);
    await expectReported();
    for (const node of [0, 2]) install(node, "etcd/peer", next.sign(`peer${node}`, server));
    await expectReported();
    // Rotating back ends with the removal of a CA whose certificates open connections may still use.
    for (const node of [0, 1]) install(node, "etcd/peer", authority.sign(`peer${node}`, server));
    for (const node of [0, 1]) trust(node, authority);
    await expectReported("m2");
    install(2, "etcd/peer", authority.sign("peer2", server));
    await expectReported();
    trust(2, authority);
  });

  test("the node's files are reported although no member has seen them", async () => {
    const name = "kube-apiserver-etcd-client";
    mkdirSync(pki(0, "../manifests"));
    writeFileSync(pki(0, "../manifests/etcd.yaml"), "");
    install(0, "apiserver-etcd-client", authority.sign(name, { isExpired: true }));
    const local = [...flags, `--cacert=${pki(0, "etcd/ca.crt")}`];
    const evidence = [expect.stringContaining(pki(0, "apiserver-etcd-client.crt"))];
    const found = await expectFindings(
      "expiring-certificate",
      [{ severity: "critical", evidence }],
      endpoint,
      ...local,
    );
    prepareRenewal("apiserver-etcd-client", "apiserver-etcd-client", name, { days: 300 });
    expect((await shell.paste(found, "expiring-certificate")).calls).toContain("crictl stop --timeout 30 api");
    await expectFindings("expiring-certificate", [], endpoint, ...local);
  });

  test("a stopped static pod is started through the kubelet, and its expired peer certificate is then named", async () => {
    await members[2].kill();
    install(2, "etcd/peer", authority.sign("expired", { ...server, isExpired: true }));
    const down = await expectFindings("unreachable-member", [{ members: ["m2"] }], endpoint, ...flags);
    const { calls, output } = await shell.paste(down, "unreachable-member");
    expect(calls).toEqual([
      expect.stringMatching(/^crictl ps/),
      "crictl logs --tail 50 etcd",
      "systemctl start kubelet",
    ]);
    expect(output).toContain("1. remove m2, which is missing");
    await launch(2);

    const evidence = [expect.stringMatching(/^--peer-cert-file: CN=expired, /)];
    const quick = [...flags, "--command-timeout=2s"];
    const found = await expectFindings("expiring-certificate", [{ members: ["m2"], evidence }], endpoint, ...quick);
    expect(found.findings.flatMap(({ commands }) => commands).join()).not.toMatch(/member replace|crictl stop/);
    await expectMetric(/^quorate_certificate_presented_expiry_timestamp_seconds\{listener="peer"\} 1\.58/m);
    prepareRenewal("etcd-peer", "etcd/peer", "expired", server);
    // A member that is not ready does not report its paths, so the command names kubeadm's default directory.
    const [renewal] = found.findings
      .filter(({ check }) => check === "expiring-certificate")
      .flatMap((one) => one.commands);
    await shell.run([`${renewal} --cert-dir '${pki(2)}'`]);
    await members[2].ready();
    await expectFindings("expiring-certificate", [], endpoint, ...flags);
    expect(etcdctl([`--endpoints=${members[2].endpoint}`, ...flags, "get", "k"]).stdout).toBe("k\nkept\n");
  });
});
