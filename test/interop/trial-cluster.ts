/** Three upstream members with mutual TLS, on which the commands of the trial in docs/operations/upgrade.md run. */
import { copyFileSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import type { Client, Credentials } from "../../src/client/tools/client.ts";
import { connect } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { program, root, runAsync, type RunResult, type ServerProcess } from "../support/process.ts";
import { TlsFixture } from "../support/tls-fixture.ts";
import { type Release, requireUpstreamEtcd } from "./upstream-etcd.ts";

const page = readFileSync(join(root, "docs/operations/upgrade.md"), "utf8");
const [add, start, doctor, remove, erase] = [...page.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => block);
export const documented = { add, start, doctor, remove, erase };
/** The variables that the first block leaves in the operator's shell. */
const variables = add.replace(/^(?!export ).*\n/gm, "");

const learnerAt = 3;

export class TrialCluster {
  readonly voters: ServerProcess[] = [];
  /** The root password, once the test has enabled authentication. */
  password: string | undefined;
  readonly #tls: TlsFixture;
  readonly #release: Release;
  readonly #cluster: TestCluster;
  readonly #processes: ServerProcess[] = [];

  private constructor(release: Release, tls: TlsFixture, cluster: TestCluster) {
    this.#release = release;
    this.#tls = tls;
    this.#cluster = cluster;
    const { folder, authority, server, client } = this.#tls;
    for (const name of ["pki", "path"]) mkdirSync(join(folder, name));
    const files = { "ca.crt": authority.cert, "trial.crt": server.cert, "trial.key": server.key };
    for (const [name, path] of Object.entries({ ...files, "client.crt": client.cert, "client.key": client.key })) {
      copyFileSync(path, join(folder, "pki", name));
    }
    symlinkSync(dirname(program("etcd")), join(folder, "bin"));
    symlinkSync(requireUpstreamEtcd(release).etcdctl, join(folder, "path/etcdctl"));
  }

  static async plan(release: Release, flags: readonly string[]): Promise<TrialCluster> {
    const tls = new TlsFixture();
    return new TrialCluster(release, tls, await TestCluster.plan(learnerAt + 1, { folder: tls.folder, tls, flags }));
  }

  get learnerDir(): string {
    return join(this.#tls.folder, "trial");
  }

  get learnerUrl(): string {
    return this.clientUrl(learnerAt);
  }

  voterDir(at: number): string {
    return this.#cluster.members[at].dataDir;
  }

  clientUrl(at: number): string {
    return this.#cluster.members[at].endpoint;
  }

  async startVoter(at: number): Promise<void> {
    this.voters[at] = await this.#startUpstream(at, 3, []);
  }

  /** Starts upstream etcd in the learner's place. */
  startUpstreamLearner(): Promise<ServerProcess> {
    return this.#startUpstream(learnerAt, 4, ["--initial-cluster-state=existing"]);
  }

  /** Runs the documented start command. @param env - further flags, as `ETCD_*` variables. */
  startLearner(env: Record<string, string>): Promise<ServerProcess> {
    const flags = ["-c", `exec ${this.#localize(start)}`];
    return this.#ready(this.#cluster.members[learnerAt].spawn({ command: "bash", flags, env, cwd: this.#tls.folder }));
  }

  /** Runs a script in the operator's shell. */
  run(script: string): Promise<RunResult> {
    const { folder } = this.#tls;
    const PATH = `${join(folder, "path")}:${process.env["PATH"]}`;
    const user = this.password === undefined ? {} : { ETCDCTL_USER: `root:${this.password}` };
    const text = `cd "$0"\n${this.#localize(variables + script)}`;
    return runAsync("bash", ["-ec", text, folder], { PATH, ETCDCTL_DIAL_TIMEOUT: "20s", ...user });
  }

  /** @returns the script's output. */
  async succeed(script: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(script);
    expect(code, `${script}\n${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  /** etcd rejects a new member until the voters have been connected for five seconds. */
  async addLearner(): Promise<void> {
    await eventually("the learner is added", () => this.succeed(add), { pauseMs: 500 });
  }

  /** A client of the first voter. The caller closes it. */
  async connect(): Promise<Client> {
    const { password } = this;
    const credentials: Credentials | undefined = password === undefined ? undefined : { user: "root", password };
    const client = connect(this.clientUrl(0), credentials, this.#tls);
    await client.authenticate(20_000);
    return client;
  }

  async close(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.kill()));
    this.#tls.close();
  }

  #peerUrl(at: number): string {
    return this.#cluster.members[at].peerUrl;
  }

  /** Replaces the page's addresses and paths with this cluster's. */
  #localize(script: string): string {
    const local = script
      .replace(/https:\/\/10\.0\.0\.([1-4]):(2379|2380)/g, (_, host: string, port: string) =>
        port === "2379" ? this.clientUrl(Number(host) - 1) : this.#peerUrl(Number(host) - 1),
      )
      .replaceAll("/etc/etcd/pki", join(this.#tls.folder, "pki"))
      .replaceAll("/var/lib/quorate-trial", this.learnerDir);
    expect(local.replaceAll(this.#tls.folder, "")).not.toMatch(/10\.0\.0\.|\/etc\/|\/var\//);
    return local;
  }

  #startUpstream(at: number, size: number, flags: readonly string[]): Promise<ServerProcess> {
    const { members } = this.#cluster;
    const command = requireUpstreamEtcd(this.#release).etcd;
    return this.#ready(this.#cluster.launch(members[at], { command, flags }, members.slice(0, size)));
  }

  async #ready(server: ServerProcess): Promise<ServerProcess> {
    this.#processes.push(server);
    await server.ready();
    return server;
  }
}
