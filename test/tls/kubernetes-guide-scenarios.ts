/** The member and the commands of "Securing etcd clusters". The interoperability suite repeats the commands with upstream's etcdctl. */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { CertificateAuthority, type Pair } from "../support/certificates.ts";
import { type RunResult, removeFolder, runSync, temporaryFolder } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";

export let folder: string;
export let authority: CertificateAuthority;
let otherAuthority: CertificateAuthority;
export let member: TlsMember;
let crl: string;

/** Copies a key pair into the folder under the file names that the guide uses. */
function copyPair(pair: Pair, name: string): void {
  copyFileSync(pair.cert, join(folder, `${name}.cert`));
  copyFileSync(pair.key, join(folder, `${name}.key`));
}

/** Starts the member for the calling suite. */
export function useSecuredMember(): void {
  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    otherAuthority = new CertificateAuthority(folder, "stranger");
    copyFileSync(authority.cert, join(folder, "etcd.ca"));
    const serverAndClient = { usage: ["serverAuth", "clientAuth"], names: ["DNS:localhost", "IP:127.0.0.1"] };
    copyPair(authority.sign("k8sclient", serverAndClient), "k8sclient");
    copyPair(authority.sign("peer", serverAndClient), "peer");
    crl = authority.revoke();
    const flags = [
      "--peer-key-file=peer.key",
      "--peer-cert-file=peer.cert",
      "--peer-client-cert-auth",
      "--peer-trusted-ca-file=etcd.ca",
      "--key-file=k8sclient.key",
      "--cert-file=k8sclient.cert",
      "--client-cert-auth=true",
      "--trusted-ca-file=etcd.ca",
      `--client-crl-file=${crl}`,
    ];
    member = await TlsMember.start({ folder, cwd: folder, peerScheme: "https", flags });
  });

  afterAll(async () => {
    await member.kill();
    removeFolder(folder);
  });
}

/** Requires {@link useSecuredMember}. @param tool - the etcdctl to run. */
export function describeGuideCommands(tool: string): void {
  function etcdctl(...args: readonly string[]): RunResult {
    return runSync(tool, ["--dial-timeout=3s", "--command-timeout=3s", ...args], {
      cwd: folder,
      env: { ETCDCTL_API: "3" },
    });
  }

  const identity = ["--cert=k8sclient.cert", "--key=k8sclient.key", "--cacert=etcd.ca"];

  test("the guide's commands work", () => {
    const list = etcdctl("--endpoints", `127.0.0.1:${member.port}`, ...identity, "member", "list");
    expect(list.stdout).toMatch(
      /^[0-9a-f]+, started, default, https:\/\/127\.0\.0\.1:\d+, https:\/\/127\.0\.0\.1:\d+, false\n$/,
    );
    const endpoint = `--endpoints=https://127.0.0.1:${member.port}`;
    expect(etcdctl(endpoint, ...identity, "put", "a", "b").stdout).toBe("OK\n");
    const saved = etcdctl(endpoint, ...identity, "snapshot", "save", "snapshotdb");
    expect(saved.code, saved.stderr).toBe(0);
  });

  test("a missing, untrusted, expired or revoked certificate is rejected", () => {
    const endpoint = `--endpoints=https://127.0.0.1:${member.port}`;
    const revoked = authority.sign("revoked");
    const put = (pair: Pair | undefined): number | null => {
      const pairFlags = pair === undefined ? [] : [`--cert=${pair.cert}`, `--key=${pair.key}`];
      return etcdctl(endpoint, "--cacert=etcd.ca", ...pairFlags, "put", "a", "b").code;
    };
    expect(put(revoked)).toBe(0);
    authority.revoke(revoked);
    for (const pair of [
      undefined,
      otherAuthority.sign("k8sclient"),
      authority.sign("old", { isExpired: true }),
      revoked,
    ]) {
      expect(put(pair)).toBe(1);
    }
    expect(etcdctl(endpoint, ...identity, "put", "a", "b").code).toBe(0);
    expect(etcdctl(`--endpoints=http://127.0.0.1:${member.port}`, "put", "a", "b").code).toBe(1);
  });
}
