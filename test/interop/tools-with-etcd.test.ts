/** Executes docs/operations/tools-with-etcd.md against three upstream members with mutual TLS. The tests share a cluster and run in order. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { NodeDisk } from "../../src/platform/node/disk.ts";
import { mute } from "../../src/platform/quiet-logger.ts";
import type { Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { flipBit } from "../support/flip-bit.ts";
import { defaultTimeoutMs, root, type RunResult, type ServerProcess } from "../support/process.ts";
import { TrialCluster } from "./trial-cluster.ts";
import { releasesOr, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const page = readFileSync(join(root, "docs/operations/tools-with-etcd.md"), "utf8");
const blocks = [...page.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block);
const [connect, doctor, top, backup, space, defrag, read, serve, undelete, continuous, recover, ...untested] = blocks;

const configMap = (name: string, data: object): string =>
  JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data });

test("every command block of the page has a test", () => expect(untested).toEqual([]));

for (const release of releasesOr("3.7")) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "the tools beside etcd"), () => {
    let cluster: TrialCluster;
    let client: Client;
    let learner: ServerProcess;

    /** Only the page's variables are set. */
    function run(script: string): Promise<RunResult> {
      const local = (connect + script)
        .replaceAll("/etc/kubernetes/pki/etcd/healthcheck-", "/etc/etcd/pki/")
        .replaceAll("/etc/kubernetes/pki/etcd/", "/etc/etcd/pki/")
        .replaceAll("/var/backups/etcd", "continuous")
        .replaceAll("/var/lib/etcd", cluster.voterDir(0));
      return cluster.run(`unset ETCDCTL_{ENDPOINTS,CACERT,CERT,KEY}\nPATH=$PATH:$PWD/bin\n${local}`);
    }

    async function outputOf(script: string): Promise<string> {
      const { code, stdout, stderr } = await run(script);
      expect(code, stdout + stderr).toBe(0);
      return stdout;
    }

    beforeAll(async () => {
      cluster = await TrialCluster.plan(release, release === "3.7" ? [] : ["--metrics=extensive"]);
      await Promise.all([0, 1, 2].map((at) => cluster.startVoter(at)));
      client = await cluster.connect();
      const keys = Array.from({ length: 50 }, (_, at) => `/registry/leases/kube-node-lease/node-${at}`);
      await Promise.all(keys.map((key) => put(client, key, "{}")));
      for (const colour of ["red", "blue"])
        await put(client, "/registry/configmaps/default/settings", configMap("settings", { colour }));
      for (let write = 0; write < 9; write++)
        await put(client, `/registry/secrets/big/${write % 3}`, "s".repeat(200_000));
    }, defaultTimeoutMs);

    afterAll(async () => {
      client?.close();
      await cluster.close();
    });

    test("doctor compares the voters", async () => {
      const { code, stdout } = await run(doctor);
      // A busy machine may have a slow disk, which is a warning.
      expect(code, stdout).toBeLessThan(2);
      expect(stdout).toContain("Compared the voters' hashes");
    });

    test("top shows methods with errors and latency, watchers, traffic and disks", async () => {
      const load =
        "etcdctl watch k >watched & watch=$!\n(while sleep 0.3; do etcdctl put k v; etcdctl get k --rev 9999 || :; done) >written 2>&1 &";
      const output = await outputOf(`${load}\ntrap "kill $! $watch" EXIT\n${top}`);
      expect(output).toMatch(/^3 members, .* [1-9][\d.]* k?B\/s in, /);
      expect(output).toMatch(/^Put +[\d.]+ +0 .* % +[\d.]+ m?s /m);
      expect(output).toMatch(/^Range +[\d.]+ +(?!0 )[\d.]+ /m);
      expect(output).toMatch(/^\(all\) +m\d +- +1 +1 /m);
      expect(output.match(/^m\d +[\d.]+( +[\d.]+ m?s){4}$/gm), output).toHaveLength(3);
      expect(output).toMatch(/\n\nClients, prefixes and slow requests need a quorate member, not upstream etcd\.\n$/);
    });

    test("a backup of three endpoints shows the prefix that has few keys but most bytes", async () => {
      expect(await outputOf(backup)).toMatch(
        /^Saved (\S+) .*\nVerified: [^]*^\1 +\d+ +[\d.]+ MB +false +\S+Z +yes +good$/m,
      );
      expect(await outputOf("quorate backup list --dir backups -w table")).toMatch(/COMPARED WITH PEERS[^]* yes /);
      expect(await outputOf(space)).toMatch(/^(99|100) % is \/registry\/secrets\/big\/\n/);
      expect(await outputOf(defrag)).toContain(cluster.clientUrl(2));
    });

    test("get, history and the console read the keys", async () => {
      expect(await outputOf(read)).toMatch(/colour: blue[^]*colour: red/);
      const request = `curl -sS --fail --noproxy '*' "$(grep -o 'http:.*' url)"`;
      const script = `: >url\n${serve.trim()} >url &\ntrap "kill $!" EXIT\nuntil grep -q http url; do kill -0 $!; sleep 0.1; done\n${request}`;
      expect(await outputOf(script)).toContain("<title>");
    });

    test("undelete finds a deleted object", async () => {
      const key = "/registry/configmaps/shop/prices";
      await put(client, key, configMap("prices", {}));
      await client.call(methods.deleteRange, { key: Buffer.from(key) });
      expect(await outputOf(undelete)).toMatch(/configmaps/i);
    });

    test("a learner takes a base, and its verified backup satisfies preflight and doctor", async () => {
      await cluster.addLearner();
      const repository = join(cluster.learnerDir, "../continuous");
      learner = await cluster.startLearner({ ETCD_QUORATE_BACKUP_URL: repository });
      const output = await eventually("the learner uploads", () => outputOf(continuous));
      expect(output).toMatch(/^Uploaded [^]*^ok +the backup in continuous: .*; last verification: 20/m);
      const { findings } = JSON.parse((await run("quorate doctor --dir continuous -w json")).stdout) as Diagnosis;
      expect(findings.map(({ check }) => check)).not.toContain("stale-backup");
    });

    test("a lost learner is added again as a learner, and a backup skips a member that is down", async () => {
      await learner.kill();
      const quick = "ETCDCTL_DIAL_TIMEOUT=1s ETCDCTL_COMMAND_TIMEOUT=2s";
      const save = `ETCDCTL_ENDPOINTS=${cluster.learnerUrl},$ETCDCTL_ENDPOINTS ${quick} quorate backup save --dir backups`;
      const [report, saved] = await Promise.all([run(`${quick} quorate doctor -w json`), run(save)]);
      const { findings } = JSON.parse(report.stdout) as Diagnosis;
      const advice = JSON.stringify(findings.filter(({ members }) => members.includes("trial")));
      expect(advice).toMatch(/etcdctl member add trial \S+ --learner/);
      expect(advice).not.toContain("member replace");
      expect(saved.code, saved.stderr).toBe(0);
      expect(saved.stderr).toContain(`Skipping ${cluster.learnerUrl}`);
    });

    test("a backup moves on from a follower that its peers show to be corrupt", async () => {
      const { leader, header } = await client.call(methods.status, {});
      const endpoint = cluster.clientUrl(2);
      if (leader !== header?.memberId) await outputOf(`etcdctl move-leader ${header?.memberId.toString(16)}`);
      await put(client, "/flipped", "a value that a disk will change");
      await outputOf(`ETCDCTL_ENDPOINTS=${endpoint} etcdctl defrag`);
      flipBit(new NodeDisk(mute), join(cluster.voterDir(2), "member/snap/db"), "a value that a disk will change");
      const saved = await run(`ETCDCTL_ENDPOINTS=${endpoint},$ETCDCTL_ENDPOINTS quorate backup save --dir intact`);
      expect(saved.code, saved.stderr).toBe(0);
      expect(saved.stderr).toContain(`Warning: ${endpoint} is corrupt`);
      expect(saved.stderr).toContain(`Backing up ${cluster.clientUrl(1)}`);
    });

    test("recover prints a plan", async () => {
      await Promise.all(cluster.voters.map((voter) => voter.kill()));
      const { stdout, stderr } = await run(recover);
      expect(stdout + stderr).toMatch(/disk of m1; [^]*A new cluster [^]*Nothing was changed/);
    });
  });
}
