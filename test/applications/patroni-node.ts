/** One Patroni process with its PostgreSQL server. PostgreSQL refuses to run as root, so root runs both as `nobody`. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, existsSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { onTestFinished } from "vitest";
import { securityOf } from "../support/cluster-tls.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, removeFolder, temporaryFolder } from "../support/process.ts";
import { type ApplicationCluster, applicationTimeoutMs } from "./application-cluster.ts";
import { saveOnFailure } from "./failure-logs.ts";
import { toolFolder } from "./install-programs.ts";
import { SqlClient } from "./sql-client.ts";

const nobody = 65534;
const user = process.getuid?.() === 0 ? { uid: nobody, gid: nobody } : undefined;

/** Patroni's default timeouts, in seconds, with a faster loop. */
const timing = { ttl: 30, retry_timeout: 10, loop_wait: 2 };

export interface PatroniOptions {
  /** Patroni tries the members in their order, instead of discovering and shuffling them. */
  readonly keepsOrder?: boolean;
}

export class PatroniNode {
  readonly name: string;
  readonly sql: SqlClient;
  /** The log of Patroni and PostgreSQL. */
  readonly lines: string[] = [];
  readonly #folder = temporaryFolder();
  readonly #port: number;
  readonly #apiAddress: string;
  readonly #child: ChildProcess;

  private constructor(name: string, ports: number[], cluster: ApplicationCluster, options: PatroniOptions) {
    this.name = name;
    this.#port = ports[0];
    this.sql = new SqlClient(this.#port);
    this.#apiAddress = `127.0.0.1:${ports[1]}`;
    if (user !== undefined) chownSync(this.#folder, user.uid, user.gid);
    const config = this.#write("patroni.yml", JSON.stringify(this.#config(cluster, options)));
    const child = spawn(realpathSync(join(toolFolder("patroni"), "bin/patroni")), [config], {
      ...user,
      cwd: this.#folder,
      env: { PATH: "/usr/bin:/bin", HOME: this.#folder },
      stdio: ["ignore", "ignore", "pipe"],
    });
    createInterface(child.stderr).on("line", (line) => this.lines.push(line));
    this.#child = child;
  }

  /** The node is stopped when the current test ends. */
  static async launch(name: string, cluster: ApplicationCluster, options: PatroniOptions): Promise<PatroniNode> {
    const node = new PatroniNode(name, await freePorts(2), cluster, options);
    saveOnFailure(name, () => node.lines);
    onTestFinished(() => node.#close());
    return node;
  }

  /** Whether the health check that load balancers use reports this role. */
  async is(role: "primary" | "replica"): Promise<boolean> {
    const response = await fetch(`http://${this.#apiAddress}/${role}`, { method: "HEAD" });
    return response.ok;
  }

  async switchOverTo(candidate: PatroniNode): Promise<void> {
    const body = JSON.stringify({ leader: this.name, candidate: candidate.name });
    const response = await fetch(`http://${this.#apiAddress}/switchover`, { method: "POST", body });
    const text = await response.text();
    if (!response.ok) throw new Error(`the switchover failed: ${text}`);
  }

  /** Waits for two more iterations of Patroni's loop that find nothing to do, so that one of them began after this call. */
  async steady(): Promise<void> {
    const start = this.lines.length;
    const count = (): number => this.lines.slice(start).filter((line) => line.includes("no action. I am")).length;
    await eventually(`${this.name} is steady`, () => count() >= 2, { pauseMs: 100, limitMs: applicationTimeoutMs });
  }

  #config(cluster: ApplicationCluster, { keepsOrder = false }: PatroniOptions): object {
    const { caFile, certFile, keyFile } = securityOf(cluster.tls);
    const address = `127.0.0.1:${this.#port}`;
    return {
      scope: "test",
      name: this.name,
      restapi: { listen: this.#apiAddress, connect_address: this.#apiAddress },
      etcd3: {
        protocol: "https",
        hosts: cluster.members.map(({ ports }) => `127.0.0.1:${ports.client}`),
        use_proxies: keepsOrder,
        cacert: this.#write("ca.crt", readFileSync(caFile)),
        cert: this.#write("client.crt", readFileSync(certFile)),
        key: this.#write("client.key", readFileSync(keyFile)),
      },
      bootstrap: { dcs: timing, initdb: ["no-sync", { locale: "C" }, { encoding: "UTF8" }] },
      postgresql: {
        listen: address,
        connect_address: address,
        bin_dir: realpathSync(join(toolFolder("postgresql"), "bin")),
        data_dir: join(this.#folder, "data"),
        authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
        pg_hba: ["host all postgres 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
        parameters: { unix_socket_directories: "", fsync: "off", log_min_messages: "fatal" },
        basebackup: { checkpoint: "fast" },
      },
      watchdog: { mode: "off" },
    };
  }

  #write(name: string, contents: string | Buffer): string {
    const path = join(this.#folder, name);
    writeFileSync(path, contents, { mode: 0o600 });
    if (user !== undefined) chownSync(path, user.uid, user.gid);
    return path;
  }

  /** PostgreSQL outlives a killed Patroni. */
  async #close(): Promise<void> {
    this.sql.close();
    if (this.#child.kill("SIGKILL")) await once(this.#child, "exit");
    const data = join(this.#folder, "data");
    if (existsSync(join(data, "postmaster.pid"))) {
      const pgCtl = realpathSync(join(toolFolder("postgresql"), "bin/pg_ctl"));
      await once(spawn(pgCtl, ["stop", "--mode=immediate", `--pgdata=${data}`], { ...user, stdio: "ignore" }), "exit");
    }
    removeFolder(this.#folder);
  }
}
