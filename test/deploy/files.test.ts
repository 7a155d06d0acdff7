/** The files in deploy/: they parse, fit together, and a member runs with exactly the flags of the pod, certificates included. */
import { spawn, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { parseArguments } from "../../src/embed/settings/parse.ts";
import { quorateVersion } from "../../src/embed/version.ts";
import { etcdVersion } from "../../src/membership/version.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { citedPages, expectManual } from "../support/manual.ts";
import { gatesOf, operatorGates } from "../support/operator-gates.ts";
import { freePorts, program, removeFolder, root, runSync, temporaryFolder } from "../support/process.ts";

interface Probe {
  readonly httpGet: { readonly host: string; readonly path: string; readonly port: number; readonly scheme: string };
}

interface Pod {
  readonly kind: string;
  readonly metadata: { readonly namespace: string; readonly annotations: Record<string, string> };
  readonly spec: {
    readonly hostNetwork: boolean;
    readonly priorityClassName: string;
    readonly volumes: readonly { readonly name: string; readonly hostPath: { readonly path: string } }[];
    readonly containers: readonly {
      readonly command: readonly string[];
      readonly image: string;
      readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
      readonly livenessProbe: Probe;
      readonly readinessProbe: Probe;
      readonly startupProbe: Probe;
    }[];
  };
}

function file(name: string): string {
  return readFileSync(join(root, name), "utf8");
}

const pod = parse(file("deploy/etcd.yaml")) as Pod;
const [container] = pod.spec.containers;
const probes = [container.livenessProbe, container.readinessProbe, container.startupProbe];

function flag(name: string): string {
  const found = container.command.find((word) => word.startsWith(`--${name}=`));
  return found?.slice(name.length + 3) ?? "";
}

test("the pod fits together: mounts, probes, addresses", () => {
  expect(pod).toMatchObject({ kind: "Pod", metadata: { namespace: "kube-system" } });
  expect(pod.spec).toMatchObject({ hostNetwork: true, priorityClassName: "system-node-critical" });
  const volumes = new Map(pod.spec.volumes.map(({ name, hostPath }) => [name, hostPath.path]));
  for (const { name, mountPath } of container.volumeMounts) expect(volumes.get(name)).toBe(mountPath);
  const paths = ["data-dir", "cert-file", "key-file", "trusted-ca-file", "peer-cert-file", "peer-key-file"].map(flag);
  for (const path of paths) {
    expect(
      container.volumeMounts.some(({ mountPath }) => path.startsWith(mountPath)),
      path,
    ).toBe(true);
  }
  for (const { httpGet } of probes) {
    expect(`${httpGet.scheme.toLowerCase()}://${httpGet.host}:${httpGet.port}`).toBe(flag("listen-metrics-urls"));
  }
  const advertised = pod.metadata.annotations["kubeadm.kubernetes.io/etcd.advertise-client-urls"];
  expect(advertised).toBe(flag("advertise-client-urls"));
  expect(flag("initial-cluster")).toBe(`${flag("name")}=${flag("initial-advertise-peer-urls")}`);
});

test.skipIf(certificatesMissing !== undefined)(
  "a member starts with the command of the pod and answers its probes (skipped without openssl)",
  async () => {
    const folder = temporaryFolder();
    const certificates = join(folder, "pki");
    mkdirSync(certificates);
    const authority = new CertificateAuthority(folder);
    copyFileSync(authority.cert, join(certificates, "ca.crt"));
    for (const name of ["server", "peer"]) {
      // As kubeadm makes them: for both sides, since a member is a client of the others.
      const usage = ["serverAuth", "clientAuth"];
      const pair = authority.sign(name, { usage, names: ["DNS:localhost", "IP:127.0.0.1"] });
      copyFileSync(pair.cert, join(certificates, `${name}.crt`));
      copyFileSync(pair.key, join(certificates, `${name}.key`));
    }
    const [local, client, peer, metrics] = await freePorts(4);
    const substitutions: readonly [string, string][] = [
      ["/var/lib/etcd", join(folder, "data")],
      ["/etc/kubernetes/pki/etcd", certificates],
      ["https://127.0.0.1:2379", `https://127.0.0.1:${local}`],
      ["192.168.0.10:2379", `127.0.0.1:${client}`],
      ["192.168.0.10:2380", `127.0.0.1:${peer}`],
      ["127.0.0.1:2381", `127.0.0.1:${metrics}`],
    ];
    const substitute = (word: string): string =>
      substitutions.reduce((text, [from, to]) => text.replaceAll(from, to), word);
    const [name, ...args] = container.command;
    expect(name).toBe("etcd");
    const child = spawn(program("etcd"), args.map(substitute), { stdio: "ignore" });
    const ended = new Promise<number | null>((resolve) => child.once("exit", resolve));
    try {
      for (const { httpGet } of probes) {
        const url = `http://127.0.0.1:${metrics}${httpGet.path}`;
        const isResponding = async (): Promise<boolean> => (await fetch(url).catch(() => undefined))?.status === 200;
        while (child.exitCode === null && !(await isResponding()));
        expect(child.exitCode).toBeNull();
      }
      const tls = ["ca.crt", "server.crt", "server.key"].map((each) => join(certificates, each));
      const options = ["--cacert", "--cert", "--key"].map((each, index) => `${each}=${tls[index]}`);
      for (const port of [local, client]) {
        const health = ["endpoint", "health", `--endpoints=https://127.0.0.1:${port}`, ...options];
        expect(runSync(program("etcdctl"), health)).toMatchObject({ code: 0 });
      }
      child.kill("SIGTERM");
      expect(await ended).toBe(0);
    } finally {
      child.kill("SIGKILL");
      removeFolder(folder);
    }
  },
);

const hasSystemd = spawnSync("systemd-analyze", ["--version"]).error === undefined;

test("the unit starts the program with what it reads", () => {
  const unit = file("deploy/etcd.service");
  expect(unit).toMatch(/^Type=notify$/m);
  const variables = /^Environment=(.*)$/m.exec(unit)?.[1] ?? "";
  const names = [...variables.matchAll(/ETCD_(\w+)=/g)].map(([, name]) => name.toLowerCase().replaceAll("_", "-"));
  for (const name of names) parseArguments([`--${name}=x`]);
  expect(names).toEqual(["data-dir", "name"]);
});

test.each(operatorGates)(
  "the unit compares compaction hashes, unless overridden: $args $env",
  ({ args, env, gates }) => {
    const lines = [...file("deploy/etcd.service").matchAll(/^Environment=(.*)$/gm)];
    const pairs = lines
      .flatMap(([, line]) => line.split(" "))
      .map((word) => word.split(/=(.*)/, 2) as [string, string]);
    expect(gatesOf(args, { ...Object.fromEntries(pairs), ...env })).toMatchObject(gates);
  },
);

test("the pod compares hashes at startup and after compactions", () => {
  expect(gatesOf(container.command.slice(1), {})).toMatchObject({ InitialCorruptCheck: true, CompactHashCheck: true });
});

test.each<{ name: string; data: string[]; env?: Record<string, string>; dropIn?: string; error?: string }>([
  { name: "a new machine", data: [] },
  { name: "Debian's data", data: ["default"], error: "/default has data" },
  { name: "Fedora's data", data: ["default.etcd"], error: "/default.etcd has data" },
  { name: "Debian's flags", data: [], env: { DAEMON_ARGS: "--config-file /etc/etcd.yml" }, error: "DAEMON_ARGS" },
  { name: "its own data and a package's", data: [".", "default"], env: { DAEMON_ARGS: "--debug" } },
  { name: "a configuration file", data: ["default"], env: { ETCD_CONFIG_FILE: "/etc/etcd.yml" } },
  { name: "a drop-in's command", data: ["default"], dropIn: "ExecStart=\nExecStart=etcd --config-file /etc/etcd.yml" },
  {
    name: "the manual's drop-in",
    data: ["default"],
    dropIn: "ExecStart=etcd $DAEMON_ARGS",
    error: "/default has data",
  },
  {
    name: "a drop-in that passes Debian's flags",
    data: ["default"],
    dropIn: "ExecStart=etcd $DAEMON_ARGS",
    env: { DAEMON_ARGS: "--data-dir /srv/etcd" },
  },
  { name: "a drop-in's own variable", data: ["default"], dropIn: "ExecStart=\nExecStart=etcd $ETCD_OPTS" },
])("the unit's check for an existing member, with $name", ({ data, env, dropIn = "", error }) => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  for (const name of data) mkdirSync(join(folder, name, "member"), { recursive: true });
  writeFileSync(join(folder, "override.conf"), `[Service]\n${dropIn}\n`);
  const unit = file("deploy/etcd.service").replaceAll("\\\n", " ").replace("/etc/systemd/system/%n.d", folder);
  const script = /^ExecStartPre=\/bin\/sh -c '(.*)'$/m.exec(unit)?.[1] ?? "";
  const { code, stderr } = runSync("sh", ["-c", script], { env: { ETCD_DATA_DIR: folder, ...env } });
  expect(code, stderr).toBe(error === undefined ? 0 : 1);
  expect(stderr).toContain(error ?? "");
});

test.skipIf(!hasSystemd).each(["etcd.service", "quorate-backup.service"])(
  "systemd finds nothing wrong with %s (skipped without systemd-analyze)",
  (name) => {
    const folder = temporaryFolder();
    try {
      const path = join(folder, name);
      // The program is where this tree has it, and the user one that exists.
      const unit = file(`deploy/${name}`).replaceAll("/usr/local/bin", dirname(program("etcd")));
      writeFileSync(path, unit.replace("User=etcd", "User=root").replace("Group=etcd", "Group=root"));
      const verified = runSync("systemd-analyze", ["verify", "--man=no", path]);
      // It reads all units of the machine; what it says of others does not count.
      const own = (verified.stdout + verified.stderr).split("\n").filter((line) => line.includes(name));
      expect(own).toEqual([]);
    } finally {
      removeFolder(folder);
    }
  },
);

test.each(["", "--listen=0.0.0.0:2384"])("the follower's unit encrypts and expires with FOLLOW_FLAGS=%s", (flags) => {
  const unit = file("deploy/quorate-backup.service");
  const defaults = unit.match(/(?<=^Environment=).*/gm)?.join(" ");
  const script = `${defaults}; FOLLOW_FLAGS=${flags}; printf '%s\\n' ${/^ExecStart=(.*)/m.exec(unit)?.[1]}`;
  expect(runSync("sh", ["-c", script]).stdout.split("\n")).toEqual(
    expect.arrayContaining(["--recipients-file=/etc/quorate-backup/recipients.txt", "--retention=7d", flags]),
  );
});

test("the image is built from what the build needs, and has the programs where the pod looks for them", () => {
  const dockerfile = file("deploy/Dockerfile");
  const ignore = file(".dockerignore").split("\n");
  const { bin, files } = JSON.parse(file("package.json")) as { bin: Record<string, string>; files: string[] };
  const folders = files.filter((name) => !name.startsWith("!"));
  for (const name of [...folders, "src", "scripts", "package.json", "package-lock.json"]) {
    expect(ignore, name).toContain(`!${name}`);
  }
  expect(dockerfile.match(/^FROM node:26-slim/gm)).toHaveLength(2);
  const linked = /for name in (.*); do ln -s/.exec(dockerfile)?.[1].split(" ");
  const embedded = /make-executables.* \/opt\/executables (.*)/.exec(dockerfile)?.[1].split(" ");
  expect(new Set([linked, embedded].flat())).toEqual(new Set(Object.keys(bin)));
  // Where a member without --data-dir puts its data.
  expect(dockerfile.match(/^WORKDIR .*$/gm)?.at(-1)).toBe("WORKDIR /var/lib/etcd");
  expect(dockerfile).toContain('ENTRYPOINT []\nCMD ["/usr/local/bin/etcd"]');
});

test("the package holds what it needs to run, and the files to deploy it", () => {
  const { stdout } = runSync("npm", ["pack", "--dry-run", "--json", "--ignore-scripts"], {
    cwd: root,
    env: { HOME: process.env["HOME"] ?? "" },
  });
  const [{ files }] = JSON.parse(stdout) as [{ files: { path: string }[] }];
  const paths = files.map(({ path }) => path);
  for (const name of ["etcd", "etcdctl", "etcdutl", "quorate"]) {
    expect(paths).toEqual(expect.arrayContaining([`bin/${name}`, `dist/tools/${name}.cjs`]));
  }
  expect(paths).toContain("dist/tools/commit.txt");
  expect(paths.filter((path) => path.includes("v8cache"))).toEqual([]);
  expect(paths).toEqual(expect.arrayContaining(["deploy/etcd.service", "deploy/etcd.yaml", "deploy/Dockerfile"]));
  expect(paths).toEqual(expect.arrayContaining(["deploy/quorate-backup.service", "deploy/quorate-backup.yaml"]));
  expect(paths).toEqual(expect.arrayContaining(["deploy/prometheus-rules.yaml", "deploy/grafana-dashboard.json"]));
  expect(paths).toEqual(expect.arrayContaining(citedPages().map((link) => link.split("#")[0])));
  expectManual(root);
  expect(paths.filter((path) => /\.test\.|\.map$/.test(path))).toEqual([]);
  // Programs and library are bundles: nothing of dist is left over.
  const built = paths.filter((path) => path.startsWith("dist/")).map((path) => path.split("/")[1]);
  expect(new Set(built)).toEqual(new Set(["tools", "library", "sbom.cdx.json", "THIRD-PARTY-LICENSES.txt"]));
});

test.each(["deploy/Dockerfile", "deploy/etcd.yaml", "deploy/quorate-backup.yaml", "docs/operations/deployment.md"])(
  "the image tags in %s carry both versions",
  (name) => {
    const tags = file(name).match(/(?<=quorate\/etcd:|imageTag: )[\w.-]+/g);
    expect(new Set(tags)).toEqual(new Set([`${etcdVersion}-quorate.${quorateVersion}`]));
  },
);
