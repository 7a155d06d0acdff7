/** A member or a cluster, optionally with a gRPC proxy or TCP gateway of the same implementation in front of it. */
import { readFileSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { methods } from "../../../src/client/methods.ts";
import { CertificateAuthority } from "../../support/certificates.ts";
import { eventually } from "../../support/eventually.ts";
import { metricLines } from "../../support/metrics.ts";
import {
  freePorts,
  memberFlags,
  program,
  removeFolder,
  ServerProcess,
  temporaryFolder,
} from "../../support/process.ts";
import { PlainClient } from "./client.ts";

export interface Setup {
  readonly flags?: readonly string[];
  /** For quorate's member; upstream has no such setting. */
  readonly memoryLimit?: string;
  /** For the process to which clients connect. */
  readonly fileLimit?: number;
  readonly hasTls?: boolean;
  readonly hasJwt?: boolean;
  readonly hasProxy?: boolean;
  /** Without TLS. */
  readonly hasTcpGateway?: boolean;
  /** Clients connect to a follower in a cluster of three, without TLS or a proxy. */
  readonly isFollower?: boolean;
}

export class Target {
  port = 0;
  member!: ServerProcess;
  /** Only with {@link Setup.isFollower}. */
  leader!: ServerProcess;
  readonly #etcd: string;
  readonly #setup: Setup;
  readonly #folder = temporaryFolder();
  readonly #processes: ServerProcess[] = [];
  readonly #sockets: Socket[] = [];
  #memberFlags: string[] = [];
  #memberPort = 0;
  #ca: Buffer | undefined;

  constructor(etcd: string, setup: Setup) {
    this.#etcd = etcd;
    this.#setup = setup;
  }

  get isQuorate(): boolean {
    return this.#etcd === program("etcd");
  }

  async start(): Promise<void> {
    if (this.#setup.isFollower === true) return this.#startCluster();
    const { hasTls = false, hasProxy = false, hasTcpGateway = false } = this.#setup;
    const [port, peerPort, proxyPort] = await freePorts(3);
    this.port = hasProxy || hasTcpGateway ? proxyPort : port;
    this.#memberPort = port;
    const tlsFlags = hasTls ? this.#issueCertificate() : [];
    const clientUrl = `${hasTls && !hasProxy ? "https" : "http"}://127.0.0.1:${port}`;
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    this.#memberFlags = [
      ...memberFlags({
        name: "m",
        dataDir: join(this.#folder, "m"),
        clientUrl,
        peerUrl,
        initialCluster: `m=${peerUrl}`,
      }),
      ...(hasProxy ? [] : tlsFlags),
      ...this.#commonFlags(),
    ];
    await this.startMember();
    if (hasTcpGateway) {
      await this.#spawn(
        ["gateway", "start", `--endpoints=127.0.0.1:${port}`, `--listen-addr=127.0.0.1:${proxyPort}`],
        "ready to proxy client requests",
      );
    }
    if (!hasProxy) return;
    const addresses = ["listen-addr", "advertise-client-url"].map((name) => `--${name}=127.0.0.1:${proxyPort}`);
    await this.#spawn(
      ["grpc-proxy", "start", `--endpoints=${clientUrl}`, ...addresses, ...tlsFlags],
      "started gRPC proxy",
    );
  }

  async startMember(readyLine = "serving client traffic"): Promise<void> {
    this.member = await this.#spawn(this.#memberFlags, readyLine, this.#memberPort);
  }

  /** Suspends the follower's peers, and runs the action once it has lost its leader. */
  async withoutLeader(action: () => Promise<unknown>): Promise<void> {
    const peers = this.#processes.filter((server) => server !== this.member);
    for (const peer of peers) peer.signal("SIGSTOP");
    try {
      await eventually(
        "there is no leader",
        async () => {
          const [line] = await metricLines(this.member.endpoint, "etcd_server_has_leader");
          return line.endsWith(" 0");
        },
        { pauseMs: 100 },
      );
      await action();
    } finally {
      for (const peer of peers) peer.signal("SIGCONT");
    }
  }

  tcp(port = this.port): Socket {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => undefined);
    this.#sockets.push(socket);
    return socket;
  }

  /** Adds TLS if the target has it. */
  dial(socket = this.tcp()): Socket {
    if (this.#ca === undefined) return socket;
    return connectTls({ socket, ca: this.#ca, servername: "localhost", ALPNProtocols: ["h2"] }).on(
      "error",
      () => undefined,
    );
  }

  client(windowBytes = 65_535, socket = this.tcp()): PlainClient {
    return new PlainClient(this.dial(socket), windowBytes);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map((server) => server.kill()));
    for (const socket of this.#sockets) socket.destroy();
    removeFolder(this.#folder);
  }

  async #startCluster(): Promise<void> {
    const [ports, peerPorts] = [await freePorts(3), await freePorts(3)];
    const url = (port: number): string => `http://127.0.0.1:${port}`;
    const initialCluster = peerPorts.map((port, index) => `m${index}=${url(port)}`).join();
    const starts = ports.map(async (port, index) => {
      const name = `m${index}`;
      const flags = memberFlags({
        name,
        dataDir: join(this.#folder, name),
        clientUrl: url(port),
        peerUrl: url(peerPorts[index]),
        initialCluster,
      });
      flags.push("--election-timeout=5000", ...this.#commonFlags());
      const server = await this.#spawn(flags, "serving client traffic", port);
      const { header, leader } = await this.client(undefined, this.tcp(port)).call(methods.status, {});
      if (header?.memberId === leader) this.leader = server;
      else [this.member, this.port, this.#memberPort, this.#memberFlags] = [server, port, port, flags];
    });
    await Promise.all(starts);
  }

  #commonFlags(): string[] {
    const { flags = [], memoryLimit = "off", hasJwt = false } = this.#setup;
    const jwtKey = join(this.#folder, "jwt.key");
    if (hasJwt) writeFileSync(jwtKey, "k".repeat(32));
    return [
      "--unsafe-no-fsync",
      "--bcrypt-cost=4",
      ...(this.isQuorate ? [`--quorate-memory-limit=${memoryLimit}`] : []),
      ...(hasJwt ? [`--auth-token=jwt,sign-method=HS256,priv-key=${jwtKey}`] : []),
      ...flags,
    ];
  }

  #issueCertificate(): string[] {
    const authority = new CertificateAuthority(this.#folder);
    const { cert, key } = authority.sign("server", {
      usage: ["serverAuth", "clientAuth"],
      names: ["DNS:localhost", "IP:127.0.0.1"],
    });
    this.#ca = readFileSync(authority.cert);
    return [`--cert-file=${cert}`, `--key-file=${key}`];
  }

  async #spawn(args: readonly string[], readyLine: string, port = this.port): Promise<ServerProcess> {
    const fileLimit = port === this.port ? this.#setup.fileLimit : undefined;
    const script = `${fileLimit === undefined ? "" : `ulimit -n ${fileLimit} && `}exec "$0" "$@"`;
    const flags = ["-c", script, this.#etcd, ...args];
    const server = ServerProcess.spawn({
      command: "sh",
      flags,
      env: { ETCD_VERIFY: "" },
      port,
      peerUrl: "",
      cwd: this.#folder,
    });
    this.#processes.push(server);
    if (!(await server.waitForLine(readyLine))) throw new Error(server.lines.join("\n"));
    return server;
  }
}
