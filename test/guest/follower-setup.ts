/** Follows the README's first way and docs/operations/backup-follower.md. The guest is the member's machine, and the host is the operator's. */
import { mkdirSync } from "node:fs";
import { delimiter, join } from "node:path";
import { expect } from "vitest";
import { connect } from "../../src/client/api/index.ts";
import { ServiceWriter } from "../helm/service-writer.ts";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { accessKeyId, type S3Server, secretAccessKey, startS3Server } from "../s3/servers.ts";
import { ServerProcess } from "../support/process.ts";
import { shellBlocksOf } from "../support/shell-blocks.ts";
import { limitMs, shell, until } from "./commands.ts";
import { Guest } from "./guest.ts";
import { built, clientTls, guestAddress, hostAddress, toolPath } from "./layout.ts";

const [, install] = shellBlocksOf("README.md");
const [configure, addPod, addUnit, checkHealth, rehearse] = shellBlocksOf("docs/operations/backup-follower.md");
export { addPod, addUnit };

/** The key that the rehearsal reads. */
const namespaceKey = "/registry/namespaces/default";

export class FollowerSetup {
  readonly guest: Guest;
  readonly #writer = new ServiceWriter(() => [guestAddress], clientTls, {
    pauseMs: 1_000,
    timeoutMs: 30_000,
    limitMs,
  });
  #s3: S3Server | undefined;
  #restored: ServerProcess | undefined;

  constructor(name: string) {
    // The S3 server compares a request's time with its own.
    this.guest = new Guest(name, { clockLeadMs: 0 });
  }

  /** Boots a machine without Node.js, and creates the bucket. */
  async start(): Promise<void> {
    [this.#s3] = await Promise.all([startS3Server("SeaweedFS", [], hostAddress), this.guest.start()]);
    await this.guest.run("rm /usr/local/bin/node");
  }

  async stop(): Promise<void> {
    await this.#writer.pause();
    await this.#restored?.kill();
    await this.guest.stop();
    await this.#s3?.stop();
  }

  /** Runs an installation step in the folder of the packaged tools. Its files outlast a power cut, which follows within seconds. */
  onMember(script: string): Promise<string> {
    return this.guest.run(`cd /share/release\n${script}\nsync`);
  }

  /** Omits the interactive console. @param connection - variables for a member that `doctor` cannot find by itself. */
  async installTools(connection = ""): Promise<void> {
    const script = install.replace("sudo quorate console\n", "").replace("quorate doctor", `${connection} $&`);
    expect(await this.onMember(script)).toMatch(/^guest .* leader +etcd /m);
  }

  /** Creates the key pair, and copies the configuration, without the private key, to the member's machine. */
  async configure(): Promise<void> {
    for (const name of ["etc", "root"]) mkdirSync(join(this.guest.folder, name));
    const secret = `${secretAccessKey}\nendpoint_url = ${this.#s3?.endpoint}`;
    await this.#onOwnMachine(configure.replace("YOUR_KEY_ID", accessKeyId).replace("YOUR_SECRET", secret));
    const archive = await this.#onOwnMachine("tar -c -C /etc/ quorate-backup | base64");
    await this.guest.run("base64 --decode | tar -x -C /etc", archive);
    // The installation has put the guest's clock minutes behind.
    await this.guest.run(`date --set=@${Math.floor(Date.now() / 1000)}`);
  }

  /** Waits for further acknowledged writes. The client then keeps writing. */
  async write(): Promise<void> {
    this.#writer.resume();
    await this.#writer.expectNoLostWrites(1);
  }

  async waitUntilHealthy(): Promise<void> {
    await until("the follower is healthy", async () =>
      expect(await this.guest.run(checkHealth)).toContain('"health":"true"'),
    );
  }

  /** Rehearses a restore, and checks that upstream etcd starts on the result and has every acknowledged write. */
  async expectRestorable(): Promise<void> {
    await this.#writer.pause();
    await this.#waitForBackupOf(await this.#putNamespace());
    const [restore, remove] = rehearse.split(/^(?=rm )/m);
    const output = await this.#onOwnMachine(restore);
    expect(output.match(/restorable from/g), output).toHaveLength(1);
    expect(output).toContain("phase: Active");

    const flags = [
      `--data-dir=${join(this.guest.folder, "root/restore-test")}`,
      "--listen-client-urls=https://127.0.0.1:2379",
      "--advertise-client-urls=https://127.0.0.1:2379",
      "--cert-file=server.crt",
      "--key-file=server.key",
    ];
    const [command, cwd] = [requireUpstreamEtcd("3.6").etcd, join(built.kubernetes, "pki/etcd")];
    this.#restored = ServerProcess.spawn({ command, flags, cwd, env: {}, port: 2379, peerUrl: "" });
    await this.#restored.ready();
    await this.#writer.expectWritesAt("127.0.0.1");
    await this.#restored.stop();
    await this.#onOwnMachine(remove);
    this.#writer.resume();
  }

  /** @returns the revision. */
  async #putNamespace(): Promise<number> {
    await using client = await connect({
      endpoints: `https://${guestAddress}:2379`,
      tls: clientTls,
      timeoutMs: limitMs,
    });
    const value = JSON.stringify({ apiVersion: "v1", kind: "Namespace", status: { phase: "Active" } });
    return (await client.put(namespaceKey, value)).revision;
  }

  async #waitForBackupOf(revision: number): Promise<void> {
    const script = "curl -sS http://127.0.0.1:2384/metrics | sed -n 's/^quorate_backup_window_end_revision //p'";
    await until(
      `the backup contains revision ${revision}`,
      async () => Number(await this.guest.run(script)) >= revision,
    );
  }

  /** A folder stands for the machine's root directory, and `quorate` is the packaged executable. */
  #onOwnMachine(script: string): Promise<string> {
    const { folder } = this.guest;
    const PATH = [join(built.tools, "bin"), toolPath("age", "bin"), process.env["PATH"]].join(delimiter);
    const env = { PATH, ROOT: folder, HOME: join(folder, "root"), AWS_EC2_METADATA_DISABLED: "true" };
    return shell(script.replaceAll(/(?<=[\s>=])\/(?=etc\/|root\/)/g, '"$ROOT"/'), { cwd: folder, env });
  }
}
