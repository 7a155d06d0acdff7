/** `--auto-tls` and `--peer-auto-tls`: self-signed certificates that a member generates. */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { certificatesMissing } from "../../support/certificates.ts";
import { defaultTimeoutMs } from "../../support/process.ts";
import { handshake, titleOf, TlsFixture } from "../../support/tls-fixture.ts";
import { clientFlags, etcdctl } from "../../support/tls-member.ts";

describe.skipIf(certificatesMissing !== undefined)(
  titleOf("self-signed certificates"),
  { timeout: 2 * defaultTimeoutMs },
  () => {
    let tls: TlsFixture;

    beforeAll(() => {
      tls = new TlsFixture();
    });
    afterEach(() => tls.stopMembers());
    afterAll(() => tls.close());

    test("are generated once, for the listen hosts, with the requested validity", async () => {
      const flags = ["--auto-tls", "--self-signed-cert-validity=2"];
      const member = await tls.start(flags);
      const cert = join(member.dataDir, "fixtures", "client", "cert.pem");
      const generated = readFileSync(cert);
      const endpointFlag = `--endpoints=${member.endpoint}`;
      expect(etcdctl([endpointFlag, `--cacert=${cert}`, "put", "a", "b"]).stdout).toBe("OK\n");
      expect(etcdctl([endpointFlag, "--insecure-skip-tls-verify", "get", "a"]).code).toBe(0);

      const openssl = (...args: string[]) => spawnSync("openssl", args, { encoding: "utf8" });
      const { stdout: text } = openssl("x509", "-in", cert, "-noout", "-text");
      expect(text).toMatch(/Subject: O ?= ?etcd/);
      expect(text).toContain("IP Address:127.0.0.1");
      expect(openssl("verify", "-CAfile", cert, cert).status).toBe(0);
      const almostTwoYears = String(700 * 86_400);
      expect(openssl("x509", "-in", cert, "-noout", "-checkend", almostTwoYears).status).toBe(0);

      await member.kill();
      const restarted = await tls.start(flags, { dataDir: member.dataDir, ports: [member.port, member.peerPort] });
      expect(readFileSync(cert)).toEqual(generated);
      expect(restarted.lines("automatically generate certificates")).toEqual([]);
      expect(etcdctl([endpointFlag, `--cacert=${cert}`, "get", "a"]).stdout).toBe("a\nb\n");
    });

    test("a validity of 0 years fails the start with etcd's message", async () => {
      const member = await tls.launch(["--auto-tls", "--self-signed-cert-validity=0"]);
      expect(await member.exit()).toBe(1);
      expect(await member.waitForLine("failed to get client self-signed certs")).toBe(true);
      expect(await member.waitForLine("selfSignedCertValidity is invalid,it should be greater than 0")).toBe(true);
    });

    test("certificate files take precedence", async () => {
      const member = await tls.start([...tls.clientTlsFlags(), "--auto-tls"]);
      expect(member.lines("ignoring client auto TLS since certs given")).toHaveLength(1);
      const { authority, client } = tls;
      const certificate = await handshake(member, { authority, pair: client }, (socket) => socket.getPeerCertificate());
      expect(certificate?.subject.CN).toBe("server");
      expect(readdirSync(member.dataDir)).not.toContain("fixtures");
    });

    test("--client-cert-auth is still enforced", async () => {
      const member = await tls.start(["--auto-tls", `--trusted-ca-file=${tls.authority.cert}`, "--client-cert-auth"]);
      const put = (...flags: string[]): number | null =>
        etcdctl([`--endpoints=${member.endpoint}`, "--insecure-skip-tls-verify", ...flags, "put", "a", "b"]).code;
      expect(put(...clientFlags(undefined, tls.client))).toBe(0);
      expect(put("--command-timeout=1s")).toBe(1);
    });

    test("members with self-signed certificates form a cluster", async () => {
      const members = await tls.launchPair(() => ({ clientScheme: "http", flags: ["--peer-auto-tls"] }));
      for (const member of members) await member.ready();
      expect(etcdctl([`--endpoints=${members[0].endpoint}`, "put", "a", "b"]).stdout).toBe("OK\n");
      expect(etcdctl([`--endpoints=${members[1].endpoint}`, "get", "a"]).stdout).toBe("a\nb\n");
    });

    test("--peer-auto-tls ignores the peer authentication flags, and logs a warning", async () => {
      const authFlags = [
        "--peer-client-cert-auth",
        `--peer-trusted-ca-file=${tls.authority.cert}`,
        "--peer-cert-allowed-cn=a",
      ];
      const members = await tls.launchPair(() => ({ clientScheme: "http", flags: ["--peer-auto-tls", ...authFlags] }));
      for (const member of members) await member.ready();
      expect(etcdctl([`--endpoints=${members[0].endpoint}`, "put", "a", "b"]).stdout).toBe("OK\n");
      const [line] = members[0].lines(
        "--peer-auto-tls accepts every host that reaches the peer port; these flags have no effect",
      );
      for (const authFlag of authFlags) expect(JSON.stringify(line)).toContain(authFlag.split("=")[0]);
    });
  },
);
