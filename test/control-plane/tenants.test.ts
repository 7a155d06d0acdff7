/** Two API servers share three members as Kamaji arranges it: a certificate user, a role and a prefix each, and no compaction. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { SpaceReport } from "../../src/tools/diagnosis/space-report.ts";
import type { ApiClient, KubeObject } from "../kubernetes/api-client.ts";
import { ApiServer } from "../kubernetes/api-server.ts";
import { controllerManagerLease, startControllerManager } from "../kubernetes/controller-manager.ts";
import { Members } from "../kubernetes/members.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { program, removeFolder, runAsync, type ServerProcess, temporaryFolder } from "../support/process.ts";
import { clientFlags } from "../support/tls-member.ts";

const configMaps = "/api/v1/namespaces/default/configmaps";
const quotaBytes = 8 << 20;
const databaseBytes = 64 << 20;
const objectBytes = 200_000;
const floodWriters = 8;

interface Tenant {
  readonly api: ApiClient;
  readonly manager: ServerProcess;
}

function configMap(name: string, bytes: number, metadata: KubeObject["metadata"] = {}): KubeObject {
  return { metadata: { name, ...metadata }, data: { text: "x".repeat(bytes) } };
}

async function startTenant(folder: string, members: Members, name: string): Promise<Tenant> {
  await members.run("etcdctl", "user", "add", name, "--no-password");
  await members.run("etcdctl", "role", "add", name);
  await members.run("etcdctl", "role", "grant-permission", name, "--prefix", "readwrite", `/${name}/`);
  await members.run("etcdctl", "user", "grant-role", name, name);
  const { cert, key } = members.authority.sign(name);
  mkdirSync(join(folder, name));
  const server = await ApiServer.start(join(folder, name), members, [
    `--etcd-certfile=${cert}`,
    `--etcd-keyfile=${key}`,
    `--etcd-prefix=/${name}`,
    "--etcd-compaction-interval=0",
  ]);
  onTestFinished(() => server.close());
  const manager = startControllerManager(server.kubeconfig);
  onTestFinished(() => manager.kill());
  await retryUntil(`${name} has a leader`, () => server.client.do("GET", controllerManagerLease));
  await retryUntil(`${name} has its default namespace`, () => server.client.do("GET", "/api/v1/namespaces/default"));
  return { api: server.client, manager };
}

async function enableAuth(members: Members): Promise<void> {
  await members.run("etcdctl", "role", "add", "root");
  for (const user of ["root", "kube-apiserver-etcd-client"]) {
    await members.run("etcdctl", "user", "add", user, "--no-password");
    await members.run("etcdctl", "user", "grant-role", user, "root");
  }
  await members.run("etcdctl", "auth", "enable");
}

/** Waits for two renewals, and expects that the leader has never changed or failed to renew. */
async function expectLeadership({ api, manager }: Tenant): Promise<void> {
  const renewals = new Set<unknown>();
  await retryUntil("the leader renews its Lease", async () => {
    const { spec } = await api.do("GET", controllerManagerLease);
    return renewals.add(spec?.["renewTime"]).size > 2;
  });
  expect((await api.do("GET", controllerManagerLease)).spec?.["leaseTransitions"]).toBe(0);
  expect(manager.hasExited).toBe(false);
  expect(manager.lines.filter((line) => /leaderelection.*space exceeded/.test(line))).toEqual([]);
}

/** The manual's rules, for these API servers. */
function kubernetesPreset(certificates: readonly string[]): string {
  const page = readFileSync(new URL("../../docs/operations/audit-log.md", import.meta.url), "utf8");
  const [, preset] = /### Kubernetes preset[^]*?```yaml\n([^]*?)```/.exec(page) ?? [];
  return preset.replaceAll("kube-apiserver-etcd-client", certificates.join(", "));
}

async function expectAuditedSecretRead(folder: string, members: Members, { api }: Tenant): Promise<void> {
  const key = "/quiet/secrets/default/database";
  const secret = { metadata: { name: "database" }, stringData: { password: "hunter2" } };
  await api.do("POST", "/api/v1/namespaces/default/secrets", secret);
  const flags = [
    `--endpoints=${members.endpoints[0]}`,
    ...clientFlags(members.authority, members.authority.sign("root")),
  ];
  expect((await runAsync(program("etcdctl"), ["get", key, ...flags])).stdout).toContain("hunter2");
  const audit = (): string =>
    ["m0", "m1", "m2"].map((name) => readFileSync(join(folder, `${name}.audit`), "utf8")).join("");
  await retryUntil("the read is recorded", () => audit().includes(key));
  const records = audit()
    .split("\n")
    .filter((line) => line.includes(key));
  expect(records.map((line): unknown => JSON.parse(line))).toMatchObject([
    { certificate: "root", method: "Range", outcome: "success" },
  ]);
  expect(audit()).not.toContain("hunter2");
}

test("a tenant that fills its quota and floods the cluster does not stop the other, and recovers by deleting", async () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const limits = join(folder, "limits.yaml");
  writeFileSync(limits, `quotas:\n  - { prefix: /, each-child: true, bytes: ${quotaBytes}B }\n`);
  const rules = join(folder, "rules.yaml");
  writeFileSync(rules, kubernetesPreset(["noisy", "quiet"]));
  const members = await Members.start(folder, [
    `--quorate-audit-log=${join(folder, "{name}.audit")}`,
    `--quorate-audit-rules=${rules}`,
    `--quorate-limits-file=${limits}`,
    `--quota-backend-bytes=${databaseBytes}`,
  ]);
  onTestFinished(() => members.stop());
  await enableAuth(members);
  // In sequence, because a change of roles fails the requests in flight.
  const noisy = await startTenant(folder, members, "noisy");
  const quiet = await startTenant(folder, members, "quiet");
  await noisy.api.create(configMaps, configMap("held", objectBytes, { finalizers: ["example.com/hold"] }));

  const labels = { flood: "true" };
  let [sent, rejected, isFlooding] = [0, 0, true];
  const otherErrors: string[] = [];
  const flood = Array.from({ length: floodWriters }, async () => {
    while (isFlooding) {
      const { status, text } = await noisy.api.call(
        "POST",
        configMaps,
        configMap(`f${sent++}`, objectBytes, { labels }),
      );
      if (text.includes("etcdserver: mvcc: database space exceeded")) rejected++;
      else if (status !== 201) otherErrors.push(text);
    }
  });
  try {
    await retryUntil("the noisy tenant is full", () => rejected > 0);
    // Without its quota, the flood would have filled the database by the end of this loop.
    for (let count = 0; count < 20 || sent * objectBytes < 1.5 * databaseBytes; count++) {
      await quiet.api.do("POST", configMaps, configMap(`q${count}`, 2_000));
    }
    await Promise.all([expectLeadership(quiet), expectLeadership(noisy)]);
  } finally {
    isFlooding = false;
    await Promise.allSettled(flood);
  }
  await Promise.all(flood);
  expect(otherErrors).toEqual([]);
  const [report] = JSON.parse(await members.run("quorate", "space", "-w", "json")) as SpaceReport[];
  const [fullest, other] = report.limits?.quotas[0].usage ?? [];
  expect([fullest.prefix, other.prefix]).toEqual(["/noisy/", "/quiet/"]);
  expect(fullest.bytes.used).toBeGreaterThan(quotaBytes - 2 * objectBytes);
  expect(fullest.bytes.used).toBeLessThan(quotaBytes + floodWriters * objectBytes);

  const held = await noisy.api.do("DELETE", `${configMaps}/held`).then(() => noisy.api.do("GET", `${configMaps}/held`));
  expect(held.metadata.deletionTimestamp).toBeDefined();
  await noisy.api.do("PUT", `${configMaps}/held`, { ...held, metadata: { ...held.metadata, finalizers: [] } });
  await noisy.api.do("DELETE", `${configMaps}?labelSelector=flood`);
  await noisy.api.do("POST", configMaps, configMap("recovered", 4 * objectBytes));
  expect(await members.run("etcdctl", "alarm", "list")).toBe("");
  expect(members.logged("rejected writes: the database has no space left")).toEqual([]);
  await expectAuditedSecretRead(folder, members, quiet);
});
