/** A Prometheus process. Needs `prometheus` in `PATH` or among the peers. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { externalProgram, freePorts } from "./process.ts";

const inPath = spawnSync("prometheus", ["--version"]).error === undefined;
const command = externalProgram("prometheus") ?? (inPath ? "prometheus" : "");

export const isPrometheusMissing = command === "";

export interface QueryResult {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [at: number, value: string];
}

export class Prometheus {
  readonly #child: ChildProcess;
  readonly #port: number;

  private constructor(child: ChildProcess, port: number) {
    this.#child = child;
    this.#port = port;
  }

  /** Does not wait until it serves queries. @param jobs - the HTTP URLs of each job's targets. */
  static async launch(
    folder: string,
    jobs: Readonly<Record<string, readonly string[]>>,
    ruleFiles: readonly string[] = [],
  ): Promise<Prometheus> {
    const [port] = await freePorts(1);
    const path = join(folder, "prometheus.yml");
    const config = {
      global: { scrape_interval: "500ms", evaluation_interval: "500ms" },
      rule_files: ruleFiles,
      scrape_configs: Object.entries(jobs).map(([job_name, urls]) => ({
        job_name,
        static_configs: [{ targets: urls.map((url) => new URL(url).host) }],
      })),
    };
    writeFileSync(path, JSON.stringify(config));
    const args = [`--config.file=${path}`, `--storage.tsdb.path=${folder}/tsdb`];
    const child = spawn(command, [...args, `--web.listen-address=127.0.0.1:${port}`], { stdio: "ignore" });
    return new Prometheus(child, port);
  }

  /** @returns the `data` of the response. */
  async get<Data>(path: string): Promise<Data> {
    const response = await fetch(`http://127.0.0.1:${this.#port}/api/v1/${path}`);
    if (!response.ok) throw new Error(`${response.status}: ${await response.text()}`);
    return ((await response.json()) as { data: Data }).data;
  }

  async query(expression: string): Promise<QueryResult[]> {
    return (await this.get<{ result: QueryResult[] }>(`query?query=${encodeURIComponent(expression)}`)).result;
  }

  async kill(): Promise<void> {
    if (this.#child.kill("SIGKILL")) await once(this.#child, "exit");
  }
}
