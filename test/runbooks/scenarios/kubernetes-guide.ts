/** The procedures of "Operating etcd clusters for Kubernetes". */
import { mkdtempSync } from "node:fs";
import { expect } from "vitest";
import { requireUpstreamEtcd } from "../../interop/upstream-etcd.ts";
import { ApiServer } from "../../kubernetes/api-server.ts";
import { freePorts } from "../../support/process.ts";
import { clientFlags, httpsRequest } from "../../support/tls-member.ts";
import { expectCluster, expectServing, healthy } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { retry } from "../member-api.ts";
import type { Runbook } from "../runbook.ts";
import type { Site } from "../site.ts";
import {
  addMember,
  backUp,
  backupFile,
  bootstrap,
  configure,
  install,
  joinAsVoter,
  kill,
  removeMember,
  restoreBackup,
  rollOut,
  start,
} from "../steps.ts";

const namespaces = "/api/v1/namespaces";

export const kubernetesGuide: Runbook[] = [
  {
    name: "Kubernetes guide: a load balancer, a replacement, five members, and a restore at new addresses",
    async run([m1, m2, m3, m4, m5, m6, new1, new2, new3], site) {
      await bootstrap(m1, m2, m3);
      const [port] = await freePorts(1);
      const endpoints = [m1, m2, m3].map(({ ports }) => `127.0.0.1:${ports.client}`).join(",");
      site.spawn(site.programs.etcd, [
        "gateway",
        "start",
        `--listen-addr=127.0.0.1:${port}`,
        `--endpoints=${endpoints}`,
      ]);
      const apiServer = await startApiServer(site, [`https://127.0.0.1:${port}`]);
      await createNamespace(apiServer, "first");

      await kill(m1);
      await removeMember(m1, m2);
      await addMember(m4, m2);
      m4.startWithVariables({ ETCD_INITIAL_CLUSTER_STATE: "existing" });
      await healthy(m4);
      await createNamespace(apiServer, "second");

      await joinAsVoter(m5, m2);
      await joinAsVoter(m6, m2);
      await m2.etcdctl("defrag", "--cluster");
      await createNamespace(apiServer, "third");
      await apiServer.kill();
      await expectCluster([m2, m3, m4, m5, m6]);

      await backUp(m2);
      await kill(m2, m3, m4, m5, m6);
      configure(new1, new2, new3);
      for (const member of [new1, new2, new3]) await restoreBackup(member);
      await start(new1, new2, new3);
      await createNamespace(await startApiServer(site, [new1.clientUrl, new2.clientUrl, new3.clientUrl]), "fourth");
      await expectCluster([new1, new2, new3]);
      expect(await storedNamespaces(new1)).toEqual(["first", "fourth", "second", "third"]);
    },
  },
  {
    name: "Kubernetes guide: a single member is restored from a snapshot, a volume and a copied database",
    async run([m1, ...unused], site) {
      // The guide uses etcdctl, from which upstream 3.6 removed these commands.
      const tool = site.implementation === "quorate" ? site.programs.etcdctl : site.programs.etcdutl;
      const expectDirectory = async (dataDir: string, names: string[]): Promise<void> => {
        m1.start(`--data-dir=${dataDir}`);
        await expectCluster([m1]);
        expect(await storedNamespaces(m1)).toEqual(names);
        await m1.stop();
      };
      await bootstrap(m1);
      const apiServer = await startApiServer(site, [m1.clientUrl]);
      await createNamespace(apiServer, "early");
      await backUp(m1);
      expect(await site.run(tool, "--write-out=table", "snapshot", "status", backupFile)).toContain("TOTAL KEYS");
      const volume = await m1.snapshotVolume();
      await createNamespace(apiServer, "late");
      await apiServer.kill();
      await m1.stop();

      await expectDirectory(volume, ["early"]);
      await site.run("cp", "m1/member/snap/db", "copied.db");
      await site.run(tool, "snapshot", "status", "copied.db");
      await expect(site.run(tool, "snapshot", "restore", "copied.db", "--data-dir=rejected")).rejects.toThrow("hash");
      await site.run(tool, "snapshot", "restore", "copied.db", "--data-dir=copied", "--skip-hash-check");
      await expectDirectory("copied", ["early", "late"]);
      await site.run(tool, "snapshot", "restore", backupFile, "--data-dir=restored");
      await expectDirectory("restored", ["early"]);

      await site.run(tool, "snapshot", "restore", backupFile);
      const urls = unused
        .slice(0, 4)
        .map(({ clientUrl }) => clientUrl)
        .concat(m1.clientUrl);
      m1.start(
        "--data-dir=default.etcd",
        `--listen-client-urls=${urls.join(",")}`,
        `--advertise-client-urls=${urls.join(",")}`,
      );
      await expectServing([m1]);
      await createNamespace(await startApiServer(site, urls), "new");
      expect(await storedNamespaces(m1)).toEqual(["early", "new"]);
    },
  },
  {
    name: "Kubernetes guide: only clients with a certificate have access",
    async run([m1, m2, m3], site) {
      const { authority, client } = site.tls;
      await bootstrap(m1, m2, m3);
      for (const port of [m1.ports.client, m1.ports.peer]) {
        await expect(httpsRequest({ port, path: "/version", authority })).rejects.toThrow();
      }
      const withoutScheme = [`--endpoints=127.0.0.1:${m1.ports.client}`, ...clientFlags(authority, client)];
      const list = await retry("etcdctl connects", () =>
        site.run(site.programs.etcdctl, ...withoutScheme, "member", "list"),
      );
      expect(list).toContain(m3.peerUrl);
      await backUp(m1);
      await createNamespace(await startApiServer(site, [m1.clientUrl, m2.clientUrl, m3.clientUrl]), "first");
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "Kubernetes guide: a rolling upgrade from 3.5, and a restore of the backup from before it",
    release: "3.6",
    async run([m1, m2, m3], site) {
      const reaches = (version: string): Promise<true> =>
        retry(
          `the cluster version is ${version}`,
          async () => (await m1.api.request<{ etcdcluster: string }>("/version")).etcdcluster === version,
        );
      install(requireUpstreamEtcd("3.5"), m1, m2, m3);
      await bootstrap(m1, m2, m3);
      await reaches("3.5.0");
      await backUp(m1);

      await rollOut(site.programs, m1, m2, m3);
      await reaches("3.6.0");
      await m1.api.put("after the upgrade");
      await expectCluster([m1, m2, m3], ["after the upgrade"]);

      await kill(m1, m2, m3);
      for (const member of [m1, m2, m3]) await restoreBackup(member);
      await start(m1, m2, m3);
      await expectCluster([m1, m2, m3]);
    },
  },
];

async function startApiServer(site: Site, endpoints: string[]): Promise<ApiServer> {
  const { authority, client } = site.tls;
  const server = await ApiServer.start(mkdtempSync(site.path("api-server-")), { endpoints, authority, client });
  site.onClose(() => server.close());
  return server;
}

async function createNamespace({ client }: ApiServer, name: string): Promise<void> {
  await client.create(namespaces, { metadata: { name: `test-${name}` } });
}

/** The names given to {@link createNamespace} that the member has, sorted. */
async function storedNamespaces({ api }: Machine): Promise<string[]> {
  return (await api.contents()).flatMap(({ key }) => /^\/registry\/namespaces\/test-(.*)/.exec(key)?.[1] ?? []);
}
