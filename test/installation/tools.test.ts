/** The README's first way: the tools beside an installed etcd, on a node without Node.js, and their image in a private containerd. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { eventually } from "../support/eventually.ts";
import { expectManual } from "../support/manual.ts";
import { shellBlocksOf } from "../support/shell-blocks.ts";
import { lacksRoot, Shell } from "./shell.ts";

const endpoint = "--endpoints=http://127.0.0.1:2379";

describe.skipIf(lacksRoot)("the tools", () => {
  let shell: Shell;
  let node: string;
  let ctr: string;

  beforeAll(async () => {
    shell = new Shell();
    node = join(shell.home, "node");
    ctr = `ctr --address ${shell.home}/containerd.sock`;
    shell.env["CONTAINERD_SNAPSHOTTER"] = "native";
    const [build, install] = shellBlocksOf("README.md");
    shell.run(build);
    shell.run(
      `mkdir -p ${node}/{opt,usr/local/bin}; touch ${node}/usr/local/bin/etcd{,ctl,utl}; cp release/*.tar* ${node}`,
    );
    await shell.isolateNetwork();
    const commands = install.split("\n").filter((line) => !line.startsWith("sudo quorate"));
    shell.run(commands.join("\n").replaceAll("sudo ", "").replaceAll(" /", ` ${node}/`), node);

    const config = join(shell.home, "containerd.toml");
    writeFileSync(
      config,
      'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n',
    );
    const folders = `--root ${shell.home}/containerd --state ${shell.home}/state --address ${shell.home}/containerd.sock`;
    await shell.start(`containerd --config ${config} ${folders}`, /successfully booted/);
    const load = shellBlocksOf("docs/operations/backup-follower.md").flatMap((block) => /ctr .*/.exec(block) ?? []);
    shell.run(load[0].replace("ctr", ctr), node);
  });

  afterAll(() => shell[Symbol.asyncDispose]());

  test("add only quorate, with its manual, and need no Node.js", () => {
    expect(shell.run("find . ! -empty \\( -name 'etcd' -o -name 'etcd[cu]tl' \\)", node)).toBe("");
    expect(shell.run("PATH= usr/local/bin/quorate version", node)).toContain("quorate Version");
    expectManual(join(node, "opt/quorate"));
    expect(shell.run("cat opt/quorate/README.md", node)).not.toContain("bin/etcd");
  });

  test("the image of the static pod backs up a member, and the executable restores that backup", async () => {
    const pod = parse(readFileSync(join(node, "opt/quorate/deploy/quorate-backup.yaml"), "utf8")) as {
      spec: { containers: { image: string; command: string[] }[] };
    };
    const [{ image, command }] = pod.spec.containers;
    shell.run("mkdir work repository", node);
    await shell.start(`bin/etcd --data-dir ${node}/etcd-data`, /ready to serve client requests/);
    const mounts = Object.entries({ "etcd-data": "ro", work: "rw", repository: "rw" }).map(
      ([name, mode]) => `--mount type=bind,src=${node}/${name},dst=/${name},options=rbind:${mode}`,
    );
    const flags = `--data-dir=/etcd-data --dir=/repository --work-dir=/work --endpoints=http://localhost:2379`;
    const run = `${ctr} -n k8s.io run --rm --read-only --net-host --runc-root ${shell.home}/runc ${mounts.join(" ")}`;
    const follower = await shell.start(`${run} ${image} follower ${command.slice(0, 3).join(" ")} ${flags}`, /"level"/);
    // The container would outlast containerd.
    onTestFinished(async () => {
      shell.run(`${ctr} -n k8s.io tasks kill follower`);
      expect(await follower.ended, follower.output()).toBe(0);
    });
    const health = "curl --silent --noproxy '*' http://127.0.0.1:2384/health";
    await eventually("the follower is healthy", () => {
      expect(shell.run(`${health} || true`), follower.output()).toContain('"health":"true"');
      return true;
    });
    shell.run(`bin/etcdctl ${endpoint} put greeting hello`);
    const quorate = (args: string): string => shell.run(`PATH= usr/local/bin/quorate ${args}`, node);
    await eventually("the write is backed up", () => quorate(`get greeting --from repository ${endpoint}`));
    quorate("restore --from repository --data-dir restored");
    expect(quorate("get greeting --snapshot restored/member/snap/db")).toContain("\nhello\n");
  });
});
