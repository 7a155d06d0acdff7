/** The TLS flags of the client listeners, on real members: which clients are accepted and which are rejected. */
import { chmodSync, copyFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../../support/certificates.ts";
import { freePorts, defaultTimeoutMs } from "../../support/process.ts";
import { handshake, titleOf, TlsFixture } from "../../support/tls-fixture.ts";
import { clientFlags, etcdctl, httpsRequest } from "../../support/tls-member.ts";

describe.skipIf(certificatesMissing !== undefined)(
  titleOf("TLS flags for clients"),
  { timeout: 2 * defaultTimeoutMs },
  () => {
    let tls: TlsFixture;

    beforeAll(() => {
      tls = new TlsFixture();
    });
    afterEach(() => tls.stopMembers());
    afterAll(() => tls.close());

    test("--client-crl-file: a certificate is rejected as soon as it is listed, without a restart", async () => {
      const { authority, client } = tls;
      const revoked = authority.sign("revoked");
      const list = authority.revoke();
      const member = await tls.start([...tls.clientTlsFlags(), `--client-crl-file=${list}`]);
      expect(await tls.acceptsClient(member, revoked)).toBe(true);

      authority.revoke(revoked);
      expect(await tls.acceptsClient(member, revoked)).toBe(false);
      expect(await tls.acceptsClient(member, client)).toBe(true);
      expect(await member.waitForLine(" revoked")).toBe(true);
      expect(member.log()).toMatch(/transport: certificate serial [0-9a-f]+ revoked/);

      writeFileSync(list, "nonsense");
      expect(await tls.acceptsClient(member, client)).toBe(false);
      expect(await member.waitForLine("x509: malformed crl")).toBe(true);
    });

    test("--client-crl-file also applies to a separate HTTP listener", async () => {
      const { authority, client } = tls;
      const revoked = authority.sign("revoked-http");
      const [httpPort] = await freePorts(1);
      const member = await tls.start([
        ...tls.clientTlsFlags(),
        `--client-crl-file=${authority.revoke(revoked)}`,
        `--listen-client-http-urls=https://127.0.0.1:${httpPort}`,
      ]);
      expect(await member.waitForLine("serving client traffic securely")).toBe(true);
      const request = { port: httpPort, path: "/version", authority };
      expect((await httpsRequest({ ...request, pair: client })).status).toBe(200);
      await expect(httpsRequest({ ...request, pair: revoked })).rejects.toThrow();
    });

    test("--client-cert-allowed-hostname: the certificate must be for one of the hosts", async () => {
      const { authority, client } = tls;
      const member = await tls.start([...tls.clientTlsFlags(), "--client-cert-allowed-hostname=api.example,192.0.2.9"]);
      expect(await tls.acceptsClient(member, authority.sign("api", { names: ["DNS:api.example"] }))).toBe(true);
      expect(await tls.acceptsClient(member, authority.sign("api-ip", { names: ["IP:192.0.2.9"] }))).toBe(true);
      expect(await tls.acceptsClient(member, client)).toBe(false);
      // A common name does not count as a host name.
      expect(await tls.acceptsClient(member, authority.sign("api.example"))).toBe(false);
      expect(await member.waitForLine("client certificate authentication failed")).toBe(true);
    });

    test("--client-cert-file and --client-key-file are read when the member starts", async () => {
      const { cert, key } = tls.client;
      const clientPairFlags = [`--client-cert-file=${cert}`, `--client-key-file=${key}`];
      const member = await tls.start([...tls.clientTlsFlags(), ...clientPairFlags]);
      expect(await tls.acceptsClient(member, tls.client)).toBe(true);
    });

    test("https and http client listeners and an https metrics listener work together", async () => {
      const { authority, client } = tls;
      const [clientPort, peerPort, plainPort, metricsPort] = await freePorts(4);
      const urls = `--listen-client-urls=https://127.0.0.1:${clientPort},http://127.0.0.1:${plainPort}`;
      const metrics = `--listen-metrics-urls=https://127.0.0.1:${metricsPort}`;
      const member = await tls.start([...tls.clientTlsFlags(), urls, metrics], { ports: [clientPort, peerPort] });

      const secure = [`--endpoints=${member.endpoint}`, ...clientFlags(authority, client)];
      expect(etcdctl([...secure, "put", "a", "b"]).stdout).toBe("OK\n");
      expect(etcdctl([`--endpoints=http://127.0.0.1:${plainPort}`, "get", "a"]).stdout).toBe("a\nb\n");
      const request = { port: metricsPort, path: "/metrics", authority };
      expect((await httpsRequest({ ...request, pair: client })).text).toContain("etcd_server_has_leader 1");
      await expect(httpsRequest(request)).rejects.toThrow();

      expect(await member.waitForLine("serving metrics")).toBe(true);
      expect(member.lines("serving client traffic securely")).toHaveLength(1);
      expect(member.lines("serving client traffic insecurely; this is strongly discouraged!")).toHaveLength(1);
      const ignored =
        "scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL";
      expect(member.lines(ignored)).toHaveLength(1);
    });

    test("a configuration file sets TLS as the flags do", async () => {
      const { authority, client, folder, server } = tls;
      const [clientPort, peerPort] = await freePorts(2);
      const transportSecurity = [
        `  cert-file: ${server.cert}`,
        `  key-file: ${server.key}`,
        `  trusted-ca-file: ${authority.cert}`,
        "  client-cert-auth: true",
      ];
      const file = join(folder, "etcd.yaml");
      const lines = [
        `data-dir: ${join(folder, `data-${clientPort}`)}`,
        `listen-client-urls: https://127.0.0.1:${clientPort}`,
        `advertise-client-urls: https://127.0.0.1:${clientPort}`,
        `listen-peer-urls: https://127.0.0.1:${peerPort}`,
        `initial-advertise-peer-urls: https://127.0.0.1:${peerPort}`,
        `initial-cluster: default=https://127.0.0.1:${peerPort}`,
        "cipher-suites: [TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]",
        "tls-max-version: TLS1.2",
        "client-transport-security:",
        ...transportSecurity,
        "peer-transport-security:",
        ...transportSecurity,
      ];
      writeFileSync(file, lines.join("\n"));
      const member = await tls.start([`--config-file=${file}`], { ports: [clientPort, peerPort] });
      const suite = await handshake(member, { authority, pair: client }, (socket) => socket.getCipher().name);
      expect(suite).toBe("ECDHE-ECDSA-AES256-GCM-SHA384");
      expect(await tls.acceptsClient(member, client)).toBe(true);
      expect(await tls.acceptsClient(member, undefined)).toBe(false);
      expect(await tls.acceptsPeer(member, client)).toBe(true);
      const outsider = new CertificateAuthority(folder, "outsider").sign("peer");
      expect(await tls.acceptsPeer(member, outsider)).toBe(false);
    });

    test("a world-readable key causes one warning", async () => {
      const key = join(tls.folder, "open.key");
      copyFileSync(tls.server.key, key);
      chmodSync(key, 0o644);
      const [metricsPort] = await freePorts(1);
      const flags = [`--key-file=${key}`, `--listen-metrics-urls=https://127.0.0.1:${metricsPort}`];
      const member = await tls.start([...tls.clientTlsFlags(), ...flags]);
      const warnings = member.lines("the private key can be read by every user of this machine");
      expect(warnings.map((line) => line["key-file"])).toEqual([key]);
    });

    test("only the owner can read the data directory", async () => {
      const { dataDir } = await tls.start(["--auto-tls", "--peer-auto-tls"], { peerScheme: "https" });
      const names = ["", ...readdirSync(dataDir, { recursive: true, encoding: "utf8" })];
      expect(names).toContain(join("member", "snap", "db"));
      for (const name of names) {
        const status = statSync(join(dataDir, name));
        const expected = status.isDirectory() ? 0o700 : name.endsWith("cert.pem") ? 0o644 : 0o600;
        expect([name, (status.mode & 0o777).toString(8)]).toEqual([name, expected.toString(8)]);
      }
    });
  },
);
