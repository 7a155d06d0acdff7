/** Builds deploy/Dockerfile with buildah and runs the static pod that kubeadm generates for it. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parse, stringify } from "yaml";
import { selectRuntime } from "../../scripts/release/runtime.ts";
import { eventually } from "../support/eventually.ts";
import { expectManual } from "../support/manual.ts";
import { root } from "../support/process.ts";
import { type Job, lacksRoot, Shell } from "./shell.ts";

interface Probe {
  readonly httpGet: { readonly host: string; readonly path: string; readonly port: number | string };
}

interface Container extends Record<"startupProbe" | "livenessProbe" | "readinessProbe", Probe> {
  readonly image: string;
  readonly command: readonly string[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly { readonly mountPath: string }[];
}

function containerOf(manifest: string): Container {
  return (parse(readFileSync(manifest, "utf8")) as { spec: { containers: Container[] } }).spec.containers[0];
}

const shipped = containerOf(join(root, "deploy", "etcd.yaml"));
/** As in deploy/etcd.yaml; assigned to the loopback interface of the test's network namespace. */
const nodeAddress = "192.168.0.10";
const kubeadm = join(root, "node_modules", ".cache", "tools", "kubeadm", "bin", "kubeadm");

let shell: Shell;
let buildah: string;

function buildImage(): void {
  const { program } = selectRuntime(undefined, shell.home);
  shell.run(`
    ${buildah} from --name base scratch
    bash test/installation/base-image.sh ${dirname(dirname(program))} "$(${buildah} mount base)"
    ${buildah} config --env PATH=/usr/local/bin:/usr/bin base
    ${buildah} commit --quiet --rm base docker.io/library/node:26-slim
    ${buildah} bud --isolation chroot --pull-never --volume "$(npm config get cache):/root/.npm" -f deploy/Dockerfile -t ${shipped.image} .
    ${buildah} from --pull-never --name etcd ${shipped.image}`);
}

/** Lets kubeadm write certificates and the manifest below `host`. */
function generatePod(host: string): Container {
  const [imageRepository, imageTag] = shipped.image.split("/etcd:");
  const extraArgs = [{ name: "feature-gates", value: "InitialCorruptCheck=true,CompactHashCheck=true" }];
  const apiVersion = "kubeadm.k8s.io/v1beta4";
  const documents = [
    {
      apiVersion,
      kind: "InitConfiguration",
      localAPIEndpoint: { advertiseAddress: nodeAddress },
      nodeRegistration: { name: "control-plane-1", criSocket: "unix:///unused.sock" },
    },
    {
      apiVersion,
      kind: "ClusterConfiguration",
      kubernetesVersion: shell.run(`${kubeadm} version -o short`).trim(),
      etcd: { local: { imageRepository, imageTag, extraArgs } },
    },
  ];
  shell.run(`mkdir ${host}`);
  writeFileSync(join(host, "kubeadm.yaml"), documents.map((document) => stringify(document)).join("---\n"));
  for (const phase of [
    "certs etcd-ca",
    "certs etcd-server",
    "certs etcd-peer",
    "certs etcd-healthcheck-client",
    "etcd local",
  ]) {
    shell.run(`${kubeadm} init phase ${phase} --rootfs ${host} --config /kubeadm.yaml`);
  }
  return containerOf(join(host, "etc", "kubernetes", "manifests", "etcd.yaml"));
}

describe.skipIf(lacksRoot)("the image", () => {
  let host: string;
  let pod: Container;
  let inPod: string;
  let member: Job;

  beforeAll(async () => {
    shell = new Shell();
    buildah = `buildah --storage-driver vfs --root ${shell.home}/storage --runroot ${shell.home}/run`;
    host = join(shell.home, "host");
    if (!existsSync(kubeadm)) throw new Error("run `bash .ci/install-tools buildah kubeadm` first");
    buildImage();
    await shell.isolateNetwork();
    shell.run(`ip address add ${nodeAddress}/32 dev lo`);
    pod = generatePod(host);
    const volumes = pod.volumeMounts.map(({ mountPath }) => `--volume ${host}${mountPath}:${mountPath}`);
    inPod = `${buildah} run --isolation chroot ${volumes.join(" ")} etcd --`;
    member = await shell.start(`${inPod} ${pod.command.join(" ")}`, /ready to serve client requests/);
  });

  afterAll(() => shell[Symbol.asyncDispose]());

  function clientFlags(prefix: string): string {
    const pki = `${prefix}/etc/kubernetes/pki/etcd`;
    return `--endpoints=https://${nodeAddress}:2379 --cacert=${pki}/ca.crt --cert=${pki}/healthcheck-client.crt --key=${pki}/healthcheck-client.key`;
  }

  test("kubeadm generates the image and command of deploy/etcd.yaml", () => {
    expect(pod).toMatchObject({ image: shipped.image, command: shipped.command });
  });

  test.each(["startupProbe", "livenessProbe", "readinessProbe"] as const)("passes kubeadm's %s", async (probe) => {
    const { httpGet } = pod[probe];
    const port = pod.ports?.find(({ name }) => name === httpGet.port)?.containerPort ?? httpGet.port;
    const url = `http://${httpGet.host}:${port}${httpGet.path}`;
    expect(await eventually(`${url} responds`, () => shell.run(`curl --silent --fail --noproxy '*' ${url}`))).toBe(
      "ok\n",
    );
  });

  test("its tools work inside, and when copied to a host without Node.js", () => {
    expect(shell.run(`${inPod} etcdctl ${clientFlags("")} put greeting hello`)).toBe("OK\n");
    // Like `docker cp`, this does not follow symbolic links.
    shell.run(`cp -P "$(${buildah} mount etcd)"/usr/local/bin/{etcdctl,etcdutl} .`, host);
    shell.run(`PATH= ./etcdctl ${clientFlags(host)} snapshot save snapshot.db`, host);
    expect(JSON.parse(shell.run("PATH= ./etcdutl snapshot status snapshot.db -w json", host))).toMatchObject({
      revision: 2,
    });
  });

  test("locks its database, although the image has no flock program", () => {
    const dataDir = pod.command.find((word) => word.startsWith("--data-dir="))?.split("=")[1];
    expect(shell.run(`flock -xn -E 75 ${host}${dataDir}/member/snap/db true || echo $?`)).toBe("75\n");
  });

  test("has the manual", () => expectManual(join(shell.run(`${buildah} mount etcd`).trim(), "opt/quorate")));

  test("has its compile caches built in", () => {
    const listed = shell.run(`ls "$(${buildah} mount etcd)"/opt/quorate/dist/tools`);
    // The member alone would have written only its own.
    expect(listed).toMatch(/^etcd\..*\.v8cache$[^]*^quorate\..*\.v8cache$/m);
  });

  test("logs that its commit is unknown, because the clone was not built", () => {
    expect(member.output()).toContain('"quorate-commit":"unknown"');
  });
});
