/** `quorate doctor` and `quorate top` against upstream etcd. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { expectFindings, expectHealthy, NamedClient, top } from "../diagnosis/support.ts";
import { PasteShell } from "../diagnosis/paste.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { bytes, put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { ServerProcess } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";
import { upstreamEtcd, releasesOr, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

for (const release of releasesOr("3.7")) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "quorate doctor and top"), () => {
    let cluster: TestCluster;
    let endpoint: string;

    beforeAll(async () => {
      const { etcd } = requireUpstreamEtcd(release);
      cluster = await TestCluster.bootstrap([etcd, etcd, etcd], ["--quota-backend-bytes=16000000"]);
      ({ endpoint } = cluster.members[0]);
    });

    afterAll(() => cluster.close());

    test("a healthy cluster yields no warning, and the reports list their limitations", async () => {
      const { members, limitations } = await expectHealthy(endpoint);
      expect(members).toMatchObject([1, 2, 3].map(() => ({ statistics: "unsupported", quotaBytes: 16_000_000 })));
      expect(limitations).toEqual([expect.stringContaining("m1, m2 and m3 (upstream etcd")]);
      await eventually("top has sampled a put", async () => {
        const writing = setInterval(() => void withClient(endpoint, (client) => put(client, "a", "b")), 300);
        const report = await top(endpoint, "--interval=1s").finally(() => clearInterval(writing));
        const untimed = release === "3.7" ? [] : [expect.stringContaining("needs --metrics=extensive")];
        expect(report).toMatchObject({
          clients: [],
          limitations: [expect.stringContaining("need a quorate member"), ...untimed],
        });
        return report.methods.some(({ method, requests }) => method === "Put" && requests > 0);
      });
    });

    test("a few large revisions among many keys are reported", async () => {
      const member = await ServerProcess.start({
        command: requireUpstreamEtcd(release).etcd,
        dataDir: join(cluster.folder, "history"),
        args: ["--quota-backend-bytes=16000000"],
      });
      onTestFinished(() => member.kill());
      await withClient(member.endpoint, async (client) => {
        await Promise.all(Array.from({ length: 200 }, (_, index) => put(client, `small/${index}`, "v")));
        for (let round = 0; round < 6; round++) await put(client, "large", "v".repeat(1_000_000));
      });
      await expectFindings("missing-compaction", [{ severity: "warning" }], member.endpoint);
    });

    test("a slow watcher, missing compaction and the NOSPACE alarm are found", async () => {
      const watcher = new NamedClient(endpoint, "stuck");
      onTestFinished(() => watcher.close());
      watcher.open(methods.watch, { createRequest: { key: bytes("key") } });
      await withClient(endpoint, async (client) => {
        for (let round = 0; round < 5; round++) {
          await Promise.all(Array.from({ length: 100 }, () => put(client, "key", "v".repeat(3_000))));
        }
        await expectFindings("slow-watcher", [{ members: ["m1"] }], endpoint);
        await expectFindings("missing-compaction", [{ severity: "warning" }], endpoint);
        const { header } = await client.call(methods.status, {});
        await client.call(methods.alarm, { action: 1, alarm: 1, memberID: header?.memberId ?? 0n });
      });
      const found = await expectFindings("alarm", [{ summary: "The NOSPACE alarm is raised for m1" }], endpoint);
      await new PasteShell(cluster.folder).paste(found, "alarm");
      const { findings } = await expectFindings("alarm", [], endpoint);
      expect(findings.map(({ check }) => check)).not.toContain("missing-compaction");
    });

    test("dead members are named, also without a quorum", async () => {
      await cluster.members[2].kill();
      await expectFindings("quorum", [{ severity: "warning", members: ["m3"] }], endpoint, "--command-timeout=2s");
      await cluster.members[1].kill();
      const lost = [{ severity: "critical", members: ["m2", "m3"] }];
      await expectFindings("quorum", lost, endpoint, "--command-timeout=2s");
    });

    test.skipIf(certificatesMissing)("the certificate of the client URL is checked", async () => {
      const { folder } = cluster;
      const authority = new CertificateAuthority(folder);
      const own = authority.sign("member", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
      const flags = [`--cert-file=${own.cert}`, `--key-file=${own.key}`];
      const member = await TlsMember.start({ folder, command: requireUpstreamEtcd(release).etcd, flags });
      onTestFinished(() => member.kill());
      const expiring = [{ members: ["default"], evidence: [expect.stringContaining("CN=member")] }];
      const { limitations } = await expectFindings(
        "expiring-certificate",
        expiring,
        member.endpoint,
        `--cacert=${authority.cert}`,
      );
      expect(limitations).toHaveLength(1);
    });
  });
}
