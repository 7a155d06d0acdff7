/** The certificates that docs/operations/tls.md creates work with the exact commands of the Kubernetes etcd guide. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { certificatesMissing } from "../support/certificates.ts";
import { defaultTimeoutMs, program, removeFolder, root, runSync, temporaryFolder } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";

const title = `the guide's recipe${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  let folder: string;
  let cwd: string;
  let member: TlsMember;

  beforeAll(async () => {
    folder = temporaryFolder();
    const guide = readFileSync(join(root, "docs", "operations", "tls.md"), "utf8");
    const recipe = [...guide.matchAll(/```bash\n(.*?)```/gs)].map(([, script]) => script).join("");
    const result = runSync("bash", ["-eu", "-o", "pipefail", "-c", recipe], { cwd: folder });
    expect(result.code, result.stderr).toBe(0);
    cwd = join(folder, "m1");
    const flags = [
      "--peer-key-file=peer.key",
      "--peer-cert-file=peer.cert",
      "--peer-client-cert-auth",
      "--peer-trusted-ca-file=etcd.ca",
      "--key-file=k8sclient.key",
      "--cert-file=k8sclient.cert",
      "--client-cert-auth=true",
      "--trusted-ca-file=etcd.ca",
    ];
    member = await TlsMember.start({ folder, cwd, peerScheme: "https", flags });
  });

  afterAll(async () => {
    await member.kill();
    removeFolder(folder);
  });

  test("the certificates pass strict verification, which Python uses from 3.13", () => {
    const args = ["verify", "-x509_strict", "-CAfile", "ca.crt", "server.crt", "peer.crt", "client.crt"];
    const verified = runSync("openssl", args, { cwd });
    expect(verified.code, verified.stderr).toBe(0);
  });

  test.each([
    ["the guide's example", "server.crt", "server.key", "ca.crt"],
    ["the operator", "client.crt", "client.key", "ca.crt"],
    ["an API server", "k8sclient.cert", "k8sclient.key", "ca.cert"],
  ])("%s is accepted with %s", (_title, cert, key, ca) => {
    const args = [`--endpoints=127.0.0.1:${member.port}`, `--cert=${cert}`, `--key=${key}`, `--cacert=${ca}`];
    const listed = runSync(program("etcdctl"), [...args, "member", "list"], { cwd });
    expect(listed.stdout, listed.stderr).toMatch(/^[0-9a-f]+, started, default, /);
  });
});
