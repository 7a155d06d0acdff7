/** A member of a torture run, whose process can be killed, paused and restarted. */
import { join } from "node:path";
import { inheritedEnv, memberFlags, ServerProcess, type SpawnOptions } from "../support/process.ts";
import { peerPort, type Network } from "./network.ts";

const clientPort = 2379;

interface Program {
  readonly command: string;
  readonly env?: Record<string, string>;
}

export class TorturedMember {
  readonly number: number;
  readonly endpoint: string;
  readonly #options: SpawnOptions;
  #process: ServerProcess | undefined;

  /** @param setup.ports - a client port and a peer port per member. In network namespaces, members use etcd's default ports instead. */
  constructor(number: number, program: Program, folder: string, setup: { network: Network; ports: readonly number[] }) {
    const { network, ports } = setup;
    const peerPortOf = (member: number): number => (network.canCut ? peerPort : ports[member * 2 + 1]);
    const peerUrlOf = (member: number): string => `http://${network.peerAddressOf(member)}:${peerPortOf(member)}`;
    const host = network.addressOf(number);
    const port = network.canCut ? clientPort : ports[number * 2];
    const name = `m${number}`;
    const peerUrl = peerUrlOf(number);
    const cluster = Array.from({ length: ports.length / 2 }, (_, member) => `m${member}=${peerUrlOf(member)}`);
    this.number = number;
    this.endpoint = `http://${host}:${port}`;
    const [command, ...flags] = [
      ...network.commandOf(number),
      program.command,
      ...memberFlags({
        name,
        dataDir: join(folder, name),
        clientUrl: this.endpoint,
        peerUrl,
        listenPeerUrl: `http://${host}:${peerPortOf(number)}`,
        initialCluster: cluster.join(","),
      }),
      "--snapshot-count=200",
      "--experimental-snapshot-catchup-entries=50",
    ];
    const env = { ...inheritedEnv, QUORATE_POISON_BUFFERS: "1", ...program.env };
    this.#options = { command, flags, env, host, port, peerUrl, logFile: join(folder, `${name}.log`) };
  }

  get isUp(): boolean {
    return this.#process?.hasExited === false;
  }

  start(): void {
    this.#process = ServerProcess.spawn(this.#options);
  }

  async kill(): Promise<void> {
    await this.#process?.kill();
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#process?.signal(signal);
  }
}
