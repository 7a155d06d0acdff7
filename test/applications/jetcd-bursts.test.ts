/** Bursts of over twice the client budget from gRPC's Java implementation complete without an eviction. */
import { execFile } from "node:child_process";
import { createPrivateKey } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { commandOf } from "../interop/mixed-cluster.ts";
import { implementations } from "../interop/upstream-etcd.ts";
import { CertificateAuthority } from "../support/certificates.ts";
import { program, removeFolder, temporaryFolder } from "../support/process.ts";
import { mutualTlsFlags, TlsMember } from "../support/tls-member.ts";
import { applicationTimeoutMs, kindOf } from "./application-cluster.ts";
import { toolFolder } from "./install-programs.ts";

/** @returns the paths of the CA, the client's certificate and its key. Netty reads only PKCS #8. */
function clientFiles(authority: CertificateAuthority): string[] {
  const { cert, key } = authority.sign("client");
  writeFileSync(key, createPrivateKey(readFileSync(key)).export({ type: "pkcs8", format: "pem" }));
  return [authority.cert, cert, key];
}

describe.each(implementations())("jetcd on %s", (implementation) => {
  test.each([
    { count: 80, bytes: 1_000_000, connections: 1 },
    { count: 2000, bytes: 40_000, connections: 1 },
    { count: 1000, bytes: 70_000, connections: 10 },
  ])(
    "writes and reads $count values of $bytes bytes concurrently, on $connections connections",
    async ({ count, bytes, connections }) => {
      const folder = temporaryFolder();
      onTestFinished(() => removeFolder(folder));
      const authority = new CertificateAuthority(folder);
      const pair = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
      // Upstream is the control for the client, so it has no limit.
      const limit = implementation === "quorate" ? ["--quorate-memory-limit=128MiB"] : [];
      const flags = [...mutualTlsFlags(pair, authority), ...limit, "--unsafe-no-fsync"];
      const member = await TlsMember.start({
        folder,
        command: commandOf(kindOf(implementation)) ?? program("etcd"),
        peerScheme: "https",
        flags,
      });
      onTestFinished(() => member.kill());

      const options = ["--class-path", join(toolFolder("jetcd"), "lib", "*")];
      const args = [...clientFiles(authority), member.endpoint, ...[count, bytes, connections].map(String)];
      const source = join(import.meta.dirname, "Burst.java");
      const { stdout } = await promisify(execFile)("java", [...options, source, ...args], {
        timeout: applicationTimeoutMs,
      });
      expect(Number(stdout), "equal values").toBe(count);
      expect(member.lines("evicted a client that holds resources needed by others")).toEqual([]);
    },
  );
});
