/** What the chart renders and refuses without an API server. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { parse } from "yaml";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { gatesOf, operatorGates } from "../support/operator-gates.ts";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";
import { argoCdValues, chart, helm, ofKind, setFlags, template } from "./helm.ts";

const home = temporaryFolder();
afterAll(() => removeFolder(home));

function render(values: readonly string[], name = "db"): Promise<KubeObject[]> {
  return template(home, [name, chart, ...setFlags(["image=x", "tls.mode=disabled", ...values])]);
}

test("passes Helm's lint, and has the package's version", async () => {
  await helm(home, ["lint", "--strict", chart, "--set=image=x"]);
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  expect(parse(readFileSync(join(chart, "Chart.yaml"), "utf8"))).toMatchObject({ version, appVersion: version });
});

test("requests from cert-manager the Secrets that the pods mount", async () => {
  const objects = await render(["tls.mode=certManager", "tls.certManager.issuerRef.name=ca"]);
  const both = expect.arrayContaining(["client auth", "server auth"]) as unknown;
  const pods = "*.db-peers.default.svc.cluster.local";
  expect(ofKind(objects, "Certificate").map(({ spec }) => spec)).toMatchObject([
    { secretName: "db-admin", commonName: "root", issuerRef: { name: "ca" } },
    { secretName: "db-client", commonName: "client" },
    { secretName: "db-peer", commonName: "quorate-peer", usages: both, dnsNames: [pods] },
    { secretName: "db-server", usages: both, dnsNames: expect.arrayContaining([pods, "db.default.svc"]) as unknown },
  ]);
  expect(ofKind(objects, "Secret")).toEqual([]);
  const mounted = JSON.stringify(ofKind(objects, "StatefulSet")).match(/(?<="secretName":")[^"]+/g);
  expect(mounted).toEqual(["db-server", "db-peer", "db-admin"]);
});

test("generates a CA that outlasts a renewed certificate", async () => {
  const secrets = ofKind(await render(["tls.mode=generated"]), "Secret");
  const data = secrets.find(({ metadata }) => metadata.name === "db-peer")?.data ?? {};
  const remainingMs = (key: string): number =>
    Date.parse(new X509Certificate(Buffer.from(data[key], "base64")).validTo) - Date.now();
  expect(remainingMs("ca.crt")).toBeGreaterThan(2 * remainingMs("tls.crt"));
});

test("keeps every generated Secret on uninstall, and warns that the CA is new", async () => {
  const text = await helm(home, ["template", "db", chart, "--set=image=x"]);
  expect(text.match(/^ {4}helm.sh\/resource-policy: keep$/gm)).toHaveLength(5);
  expect(text).toContain("# WARNING: this CA is new");
});

test("renders the same objects each time with the values for Argo CD", async () => {
  const args = ["db", chart, "--set=image=x", argoCdValues];
  expect(await template(home, args)).toEqual(await template(home, args));
});

test("leaves the user and the groups to OpenShift", async () => {
  const objects = await render(["openshift=true"]);
  expect(ofKind(objects, "StatefulSet")[0]).toHaveProperty("spec.template.spec.securityContext", {
    runAsNonRoot: true,
    fsGroupChangePolicy: "OnRootMismatch",
    seccompProfile: { type: "RuntimeDefault" },
  });
});

test("passes restore.url outside the pod template, and each S3 setting once", async () => {
  const values = ["restore.enabled=true,restore.url=s3://b/db,restore.timeline=000001-2f01fe04,backup.region=north"];
  const objects = await render(values);
  expect(ofKind(objects, "ConfigMap")[0].data).toMatchObject({
    ETCD_QUORATE_AUTO_JOIN_RESTORE_URL: "s3://b/db",
    ETCD_QUORATE_AUTO_JOIN_TIMELINE: "000001-2f01fe04",
    ETCD_QUORATE_BACKUP_S3_REGION: "north",
  });
  expect(ofKind(objects, "StatefulSet")).toEqual(ofKind(await render([]), "StatefulSet"));
  expect(JSON.stringify(await render([...values, "backup.url=s3://b/copy"])).match(/north/g)).toHaveLength(1);
});

test("passes scheduling values and extras to the pod", async () => {
  const objects = await render([
    "antiAffinity=preferred",
    "nodeSelector.disk=ssd",
    "tolerations[0].operator=Exists",
    "priorityClassName=high",
    "podLabels.team=a",
    "extraArgs={--log-level=debug}",
    "extraEnv[0].name=A,extraEnv[0].value=b: c",
    "extraVolumes[0].name=ca,extraVolumes[0].configMap.name=ca",
    "extraVolumeMounts[0].name=ca,extraVolumeMounts[0].mountPath=/ca",
  ]);
  const including = (item: unknown): unknown => expect.arrayContaining([item]);
  expect(ofKind(objects, "StatefulSet")[0].spec?.["template"]).toMatchObject({
    metadata: { labels: { team: "a", "app.kubernetes.io/instance": "db" } },
    spec: {
      affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100 }] } },
      nodeSelector: { disk: "ssd" },
      tolerations: [{ operator: "Exists" }],
      priorityClassName: "high",
      volumes: including({ name: "ca", configMap: { name: "ca" } }),
      containers: [
        {
          args: including("--log-level=debug"),
          env: including({ name: "A", value: "b: c" }),
          volumeMounts: including({ name: "ca", mountPath: "/ca" }),
        },
      ],
    },
  });
});

// The chart controls the flags, so it supports no configuration file.
test.each(operatorGates.filter(({ env }) => !("ETCD_CONFIG_FILE" in env)))(
  "compares compaction hashes, unless overridden: $args $env",
  async ({ args, env, gates }) => {
    const extras = { extraArgs: args, extraEnv: Object.entries(env).map(([name, value]) => ({ name, value })) };
    const flags = Object.entries(extras).map(([name, value]) => `--set-json=${name}=${JSON.stringify(value)}`);
    const [set] = ofKind(await template(home, ["db", chart, "--set=image=x", ...flags]), "StatefulSet");
    const pod = set.spec?.["template"] as {
      spec: { containers: { args: string[]; env: { name: string; value?: string }[] }[] };
    };
    const [container] = pod.spec.containers;
    const gateFlags = container.args.filter((word) => /^--(feature-gates|experimental)/.test(word));
    const environment = Object.fromEntries(container.env.map(({ name, value = "" }) => [name, value]));
    expect(gatesOf(gateFlags, environment)).toMatchObject(gates);
  },
);

test("applies ahead of the WAL only on request", async () => {
  expect(JSON.stringify(ofKind(await render([]), "StatefulSet"))).not.toContain("--quorate-apply-ahead");
  expect(JSON.stringify(ofKind(await render(["applyAhead=true"]), "StatefulSet"))).toContain('"--quorate-apply-ahead"');
});

test("gives the member 30 s to stop after the shutdown delay, and names the headless Service", async () => {
  const podOf = async (...values: string[]) => ofKind(await render(values), "StatefulSet")[0].spec?.["template"];
  const args = expect.arrayContaining(["--quorate-auto-join-dns-name=db-peers.default.svc.cluster.local"]) as unknown;
  expect(await podOf()).toMatchObject({
    spec: {
      terminationGracePeriodSeconds: 65,
      containers: [{ args, lifecycle: { preStop: { sleep: { seconds: 35 } } } }],
    },
  });
  // Older API servers reject a sleep of 0 s.
  expect(await podOf("shutdownDelaySeconds=0")).not.toHaveProperty("spec.containers.0.lifecycle");
});

test.each([
  ["image=", "set image"],
  ["replicas=0", "replicas"],
  ["shutdownDelaySeconds=121", "shutdownDelaySeconds"],
  ["replica=5", "replica"],
  ["fullnameOverride=My.db", "fullnameOverride"],
  ["enabled=no", "enabled"],
  ["forceScaleIn=true", "forceScaleIn"],
  ["resources.limits=null", "limits"],
  ["backup.url=/var/backups", "url"],
  ["restore.enabled=true", "restore.enabled needs backup.url"],
  ["restore.url=s3://b/db", "restore.url needs restore.enabled"],
  ["restore.enabled=true,restore.url=/var/backups", "url"],
  ["restore.enabled=true,restore.url=s3://b/db/,backup.url=s3://b/db", "must differ from backup.url"],
  ["tls.mode=existing", "needs tls.existing.server"],
  ["tls.mode=certManager", "needs tls.certManager.issuerRef.name"],
  ["tls.extraServerNames={10.1.2.3}", "is an IP address"],
  ["tls.peerCommonName=client", "must differ"],
  ["extraArgs={--listen-peer-urls=http://0.0.0.0:1}", "the chart controls that flag"],
  ["extraArgs={--force-new-cluster}", "the chart controls that flag"],
])("refuses %s", async (value, message) => {
  await expect(render([value])).rejects.toThrow(message);
});

test("refuses a release name that cannot name a Service", async () => {
  await expect(render([], "my.db")).rejects.toThrow("the release name");
});
