/** A member of a torture run, whose process can be killed, paused and restarted. */
import { join } from "node:path";
import { ClusterMember } from "../support/cluster-member.ts";
import { inheritedEnv } from "../support/process.ts";
import { peerPort, type Network } from "./network.ts";

const clientPort = 2379;
const flags = ["--snapshot-count=200", "--experimental-snapshot-catchup-entries=50"];

interface Program {
  readonly command: string;
  readonly env?: Record<string, string>;
}

export class TorturedMember {
  readonly number: number;
  readonly endpoint: string;
  readonly start: () => void;
  readonly #member: ClusterMember;

  /** @param setup.ports - a client port and a peer port per member. In network namespaces, members use etcd's default ports instead. */
  constructor(number: number, program: Program, folder: string, setup: { network: Network; ports: readonly number[] }) {
    const { network, ports } = setup;
    const all = Array.from({ length: ports.length / 2 }, (_, each) => {
      const [client, peer] = network.canCut ? [clientPort, peerPort] : ports.slice(2 * each);
      const hosts = { host: network.addressOf(each), peerHost: network.peerAddressOf(each) };
      return new ClusterMember(`m${each}`, { client, peer }, join(folder, `m${each}`), hosts);
    });
    const member = all[number];
    const [wrapper, logFile] = [network.commandOf(number), join(folder, `${member.name}.log`)];
    const env = { ...inheritedEnv, QUORATE_POISON_BUFFERS: "1", ...program.env };
    this.number = number;
    this.endpoint = member.endpoint;
    this.#member = member;
    this.start = () => void member.launch(all, { command: program.command, wrapper, flags, env, logFile });
  }

  get isUp(): boolean {
    return this.#member.process?.hasExited === false;
  }

  async kill(): Promise<void> {
    await this.#member.process?.kill();
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#member.process?.signal(signal);
  }
}
