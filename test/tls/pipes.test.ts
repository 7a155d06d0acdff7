/** Certificates and keys from a shell's process substitution, which can be read only once. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import {
  freePorts,
  memberFlags,
  program,
  removeFolder,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

test.skipIf(certificatesMissing !== undefined)(
  "a member, the proxy and the clients read their files from pipes",
  async () => {
    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const authority = new CertificateAuthority(folder);
    const pair = authority.sign("both", {
      usage: ["serverAuth", "clientAuth"],
      names: ["IP:127.0.0.1"],
      subject: "organization",
    });
    const env = { CRL: authority.revoke(), CA: authority.cert, CERT: pair.cert, KEY: pair.key };
    const pipes = (ca: string, cert: string, key: string): string =>
      `--${ca}=<(cat "$CA") --${cert}=<(cat "$CERT") --${key}=<(cat "$KEY")`;
    const [clientFiles, serverFiles] = [
      pipes("cacert", "cert", "key"),
      pipes("trusted-ca-file", "cert-file", "key-file"),
    ];
    const shell = (args: string[], files: string): string[] => ["-c", `exec "$@" ${files}`, "bash", ...args];
    const [port, peerPort, proxyPort] = await freePorts(3);
    const [clientUrl, peerUrl, proxyUrl] = [port, peerPort, proxyPort].map((each) => `https://127.0.0.1:${each}`);
    const start = (args: string[], files: string): ServerProcess => {
      const server = ServerProcess.spawn({
        command: "bash",
        flags: shell([program("etcd"), ...args], files),
        env,
        port,
        peerUrl,
      });
      onTestFinished(() => server.kill());
      return server;
    };
    const run = async (name: "etcdctl" | "quorate", url: string, ...args: string[]): Promise<string> => {
      const { stdout, stderr } = await runAsync(
        "bash",
        shell(
          [program(name), ...args, `--endpoints=${url}`, "--dial-timeout=30s", "--command-timeout=30s"],
          clientFiles,
        ),
        env,
      );
      return stdout + stderr;
    };

    const member = start(
      memberFlags({ name: "m", dataDir: join(folder, "data"), clientUrl, peerUrl, initialCluster: `m=${peerUrl}` }),
      `${serverFiles} ${pipes("peer-trusted-ca-file", "peer-cert-file", "peer-key-file")} --client-cert-auth --client-crl-file=<(cat "$CRL") --auth-token=jwt,sign-method=HS256,priv-key=<(cat "$KEY")`,
    );
    expect(await member.waitUntilReady(), member.lines.join("\n")).toBe(true);
    expect(await run("etcdctl", clientUrl, "put", "k", "piped")).toBe("OK\n");
    expect(await run("etcdctl", clientUrl, "endpoint", "health", "--cluster")).toContain("is healthy");
    expect(await run("quorate", clientUrl, "get", "k")).toContain("piped");
    start(
      [
        "grpc-proxy",
        "start",
        `--endpoints=${clientUrl}`,
        `--listen-addr=127.0.0.1:${proxyPort}`,
        `--data-dir=${folder}`,
      ],
      `${clientFiles} ${serverFiles}`,
    );
    expect(await run("etcdctl", proxyUrl, "get", "k")).toContain("k\npiped\n");
    expect(member.lines.filter((line) => line.includes("failed to reload"))).toEqual([]);
  },
);
