/** Names and passwords that are not UTF-8, which etcd accepts up to 3.6: no two are equal, whichever server or client stored them. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { defaultTimeoutMs, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

/** In bash's quoting, because Node.js passes only UTF-8 to a process. Each pair is equal once invalid bytes are replaced. */
const passwords = [
  [String.raw`$'\xf1\xed\xe5\xe6'`, String.raw`$'\xea\xe0\xf0\xe0'`],
  [String.raw`é$'\xff'`, String.raw`é$'\xef\xbf\xbd'`],
  // crypt_blowfish hashes the first differently from Go's bcrypt.
  [String.raw`$'\xff\xff\xff'`, String.raw`$'\xff\xff\xa3'`],
];
const nameOf = (at: number): string => String.raw`ü$'\xe${at}'`;

describe.runIf(upstreamEtcd("3.6") !== undefined)(titleFor("3.6", "credentials that are not UTF-8"), () => {
  test.each(["upstream", "quorate"])("that %s stored are told apart by both", async (writer) => {
    const upstream = requireUpstreamEtcd("3.6");
    const quorate = { etcd: program("etcd"), etcdctl: program("etcdctl") };
    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const withServer = async (command: string, use: (endpoint: string) => void): Promise<void> => {
      const args = ["--bcrypt-cost=4", ...(command === quorate.etcd ? ["--quorate-etcd-version=3.6"] : [])];
      const server = await ServerProcess.start({ command, dataDir: join(folder, "data"), args });
      try {
        use(server.endpoint);
      } finally {
        await server.stop();
      }
    };
    const run = (etcdctl: string, endpoint: string, args: string, variables = ""): string => {
      const line = `${variables} '${etcdctl}' --endpoints=${endpoint} ${args}`;
      const { status, stderr } = spawnSync("bash", ["-c", line], { encoding: "utf8", timeout: defaultTimeoutMs });
      return status === 0 ? "ok" : stderr;
    };

    const first = writer === "upstream" ? upstream : quorate;
    await withServer(first.etcd, (endpoint) => {
      const commands = passwords.flatMap(([right], at) => [
        `user add ${nameOf(at)}:${right}`,
        `user grant-role ${nameOf(at)} root`,
      ]);
      for (const args of ["user add root:root", "user grant-role root root", ...commands, "auth enable"])
        expect(run(first.etcdctl, endpoint, args)).toBe("ok");
    });
    for (const { etcd } of [upstream, quorate]) {
      await withServer(etcd, (endpoint) => {
        for (const [at, [right, wrong]] of passwords.entries()) {
          for (const { etcdctl } of [upstream, quorate]) {
            expect(run(etcdctl, endpoint, `--user ${nameOf(at)}:${right} get k`)).toBe("ok");
            expect(run(etcdctl, endpoint, "get k", `ETCDCTL_USER=${nameOf(at)}:${right}`)).toBe("ok");
            expect(run(etcdctl, endpoint, `--user ${nameOf(at)}:${wrong} get k`)).toContain("authentication failed");
          }
        }
      });
    }
  });
});
