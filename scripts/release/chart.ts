/** Packages the Helm chart, and runs the pod that it renders. test/helm tests the chart with an API server. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Document, parseAllDocuments, parseDocument } from "yaml";
import { type Command, run } from "./command.ts";
import { commitAnnotation, imageName, type Release } from "./layout.ts";
import { checkServes, printingPid } from "./serves.ts";

interface Pod {
  readonly securityContext: { readonly runAsUser: number; readonly runAsGroup: number };
  readonly volumes: readonly { readonly name: string; readonly secret?: { readonly secretName: string } }[];
  readonly containers: readonly {
    readonly command: readonly string[];
    readonly args: readonly string[];
    readonly envFrom: readonly { readonly configMapRef: { readonly name: string } }[];
    readonly env: readonly { readonly name: string; readonly value?: string }[];
    readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  }[];
}

interface Resource {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: Record<string, string>;
  readonly spec?: { readonly serviceName: string; readonly template: { readonly spec: Pod } };
}

export function writeChart(release: Release, target: string, scratch: string): void {
  const folder = join(scratch, "chart");
  cpSync("deploy/helm/quorate", folder, { recursive: true });
  editYaml(join(folder, "Chart.yaml"), (metadata) => {
    metadata.setIn(["annotations", commitAnnotation], release.commit);
    metadata.set("sources", [release.repositoryUrl]);
  });
  editYaml(join(folder, "values.yaml"), (values) => values.set("image", imageName(release)));
  const output = join(scratch, "packaged-chart");
  run(["helm", "package", folder, `--destination=${output}`]);
  // Helm's file has the name of the npm package.
  cpSync(join(output, `quorate-${release.version}.tgz`), target);
  run(["helm", "lint", "--strict", target]);
}

/** Keeps the file's comments. */
function editYaml(path: string, edit: (document: Document) => void): void {
  const document = parseDocument(readFileSync(path, "utf8"));
  edit(document);
  writeFileSync(path, document.toString());
}

/**
 * Renders the chart for one member, and runs that pod's command in the image with the pod's user, variables and volumes.
 * @param inImage - see `loadImage`.
 */
export async function checkChart(
  release: Release,
  chart: string,
  inImage: (...options: string[]) => Command,
  scratch: string,
): Promise<void> {
  const rendered = run(["helm", "template", "db", chart, "--namespace=default", "--set=replicas=1"]);
  const resources = parseAllDocuments(rendered).map((document) => document.toJS() as Resource | null);
  const find = (kind: string, name: string): Resource => {
    const found = resources.find((each) => each?.kind === kind && each.metadata.name === name);
    if (!found) throw new Error(`the chart renders no ${kind} ${name}`);
    return found;
  };
  const { serviceName, template } = find("StatefulSet", "db").spec as NonNullable<Resource["spec"]>;
  const { securityContext, volumes, containers } = template.spec;
  const [{ command, args, envFrom, env, volumeMounts }] = containers;
  const podName = "db-0";
  const expand = (text: string): string => text.replaceAll("$(POD_NAME)", podName);
  const variables = [
    ...envFrom.flatMap(({ configMapRef }) => Object.entries(find("ConfigMap", configMapRef.name).data ?? {})),
    ...env.map(({ name, value = podName }) => [name, expand(value)]),
  ];

  const root = mkdtempSync(join(scratch, "pod-"));
  const mounts = volumeMounts.map(({ name, mountPath }) => {
    const folder = join(root, name);
    mkdirSync(folder);
    chownSync(folder, securityContext.runAsUser, securityContext.runAsGroup);
    const secret = volumes.find((volume) => volume.name === name)?.secret;
    for (const [file, content] of Object.entries((secret && find("Secret", secret.secretName).data) ?? {}))
      writeFileSync(join(folder, file), content, "base64");
    return `--volume=${folder}:${mountPath}`;
  });
  const domain = `${serviceName}.default.svc.cluster.local`;
  writeFileSync(join(root, "hosts"), `127.0.0.1 localhost ${domain} ${podName}.${domain}\n`);

  // The pod has fixed ports, so it gets its own network namespace. That lasts until the standard input of cat closes.
  const network = spawn("unshare", ["--net", "sh", "-c", "ip link set lo up && echo && exec cat"], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  try {
    const [line] = (await Promise.race([once(network.stdout, "data"), once(network, "exit")])) as unknown[];
    if (!Buffer.isBuffer(line)) throw new Error("cannot create a network namespace");
    const inPod = [
      "nsenter",
      "--net",
      `--target=${network.pid}`,
      ...inImage(
        `--user=${securityContext.runAsUser}:${securityContext.runAsGroup}`,
        "--no-hosts",
        `--volume=${join(root, "hosts")}:/etc/hosts`,
        ...mounts,
        ...variables.map(([name, value]) => `--env=${name}=${value}`),
      ),
    ];
    const installation = {
      etcd: [...inPod, ...printingPid, ...command, ...args.map(expand)],
      // The pod's variables give the endpoint and the certificates.
      etcdctl: [...inPod, "etcdctl"],
      etcdutl: [...inPod, "etcdutl"],
      snapshot: "/tmp/snapshot.db",
    };
    await checkServes(installation, release.commit, scratch);
  } finally {
    network.stdin.end();
  }
}
