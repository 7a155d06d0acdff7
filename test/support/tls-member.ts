/** TLS flags for servers and clients, a server process with HTTPS URLs, and an HTTPS client. */
import { readFileSync } from "node:fs";
import { request, type RequestOptions } from "node:https";
import { join } from "node:path";
import type { CertificateAuthority, Pair } from "./certificates.ts";
import { type RunResult, freePorts, memberFlags, program, runSync, ServerProcess } from "./process.ts";

export interface TlsMemberOptions {
  /** Parent of the default data directory. */
  readonly folder: string;
  /** Default: quorate's `etcd`. */
  readonly command?: string;
  /** Default `default`. */
  readonly name?: string;
  /** Scheme of the client URL; default https. */
  readonly clientScheme?: "http" | "https";
  /** Scheme of the peer URL; default http. */
  readonly peerScheme?: "http" | "https";
  /** Additional flags. */
  readonly flags?: readonly string[];
  /** Client port and peer port. Default: free ports. */
  readonly ports?: readonly [number, number];
  /** Default: a single-member cluster. */
  readonly initialCluster?: string;
  readonly dataDir?: string;
  /** Working directory, for relative paths in flags. */
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** A {@link ServerProcess} whose URLs may use HTTPS. */
export class TlsMember {
  readonly port: number;
  readonly peerPort: number;
  readonly endpoint: string;
  readonly dataDir: string;
  readonly name: string;
  readonly initialCluster: string;
  readonly #process: ServerProcess;

  private constructor(options: TlsMemberOptions, [port, peerPort]: readonly number[]) {
    const { command = program("etcd"), name = "default", clientScheme = "https", peerScheme = "http" } = options;
    const peerUrl = `${peerScheme}://127.0.0.1:${peerPort}`;
    this.port = port;
    this.peerPort = peerPort;
    this.endpoint = `${clientScheme}://127.0.0.1:${port}`;
    this.dataDir = options.dataDir ?? join(options.folder, `data-${port}`);
    this.name = name;
    this.initialCluster = options.initialCluster ?? `${name}=${peerUrl}`;
    const { dataDir, endpoint: clientUrl, initialCluster } = this;
    const flags = [...memberFlags({ name, dataDir, clientUrl, peerUrl, initialCluster }), ...(options.flags ?? [])];
    this.#process = ServerProcess.spawn({ command, flags, env: options.env ?? {}, port, peerUrl, cwd: options.cwd });
  }

  /** Starts a member without waiting for readiness. */
  static async launch(options: TlsMemberOptions): Promise<TlsMember> {
    return new TlsMember(options, options.ports ?? (await freePorts(2)));
  }

  /** Starts a member and waits until it is ready. @throws with the server log if it exits first. */
  static async start(options: TlsMemberOptions): Promise<TlsMember> {
    const member = await TlsMember.launch(options);
    await member.ready();
    return member;
  }

  ready(): Promise<void> {
    return this.#process.ready();
  }

  log(): string {
    return this.#process.lines.map((line) => `${line}\n`).join("");
  }

  /** The parsed log lines whose `msg` is `message`. */
  lines(message: string): Record<string, unknown>[] {
    return this.#process.logged(message);
  }

  /** See {@link ServerProcess.waitForLine}. */
  waitForLine(text: string): Promise<boolean> {
    return this.#process.waitForLine(text);
  }

  /** Resolves with the exit code. */
  exit(): Promise<number | null> {
    return this.#process.exit();
  }

  kill(): Promise<void> {
    return this.#process.kill();
  }
}

/** Flags for mutual TLS with clients and peers, using one certificate for both. */
export function mutualTlsFlags({ cert, key }: Pair, authority: CertificateAuthority): string[] {
  return ["", "peer-"].flatMap((side) => [
    `--${side}cert-file=${cert}`,
    `--${side}key-file=${key}`,
    `--${side}trusted-ca-file=${authority.cert}`,
    `--${side}client-cert-auth`,
  ]);
}

/** Client flags for the trusted CA and the client certificate. */
export function clientFlags(authority: CertificateAuthority | undefined, pair: Pair | undefined): string[] {
  return [
    ...(authority === undefined ? [] : [`--cacert=${authority.cert}`]),
    ...(pair === undefined ? [] : [`--cert=${pair.cert}`, `--key=${pair.key}`]),
  ];
}

/** Runs `etcdctl` with short timeouts, so that a rejected connection fails quickly. */
export function etcdctl(args: readonly string[], command: string = program("etcdctl")): RunResult {
  return runSync(command, ["--command-timeout=3s", "--dial-timeout=3s", ...args]);
}

export interface HttpsOptions extends Pick<RequestOptions, "headers" | "agent" | "signal"> {
  readonly port: number;
  readonly path: string;
  readonly authority: CertificateAuthority;
  readonly pair?: Pair | undefined;
  /** Default 127.0.0.1. */
  readonly host?: string;
  /** Sent with POST. Without a body, the method is GET. */
  readonly body?: string | undefined;
}

/** Sends an HTTPS request and returns the status and the body. @throws the connection's error. */
export function httpsRequest(options: HttpsOptions): Promise<{ status: number; text: string }> {
  const { authority, pair, body, host = "127.0.0.1", ...rest } = options;
  const identity = pair === undefined ? {} : { cert: readFileSync(pair.cert), key: readFileSync(pair.key) };
  const method = body === undefined ? "GET" : "POST";
  return new Promise((resolve, reject) => {
    const settings = { agent: false, ...rest, ...identity, host, method, ca: readFileSync(authority.cert) };
    const outgoing = request(settings, (response) => {
      let text = "";
      response.on("data", (chunk: Buffer) => (text += chunk.toString()));
      response.on("end", () => resolve({ status: response.statusCode ?? 0, text }));
      response.on("error", reject);
    });
    outgoing.on("error", reject);
    outgoing.end(body);
  });
}
