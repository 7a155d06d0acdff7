/** Faults of single connections to the peer ports of a virtual cluster, as a proxy in front of each port could cause. */
import type { VirtualConnection } from "../../src/platform/virtual/connection.ts";
import type { VirtualCluster, VirtualMember } from "./virtual-cluster.ts";

/** Returns true to discard a chunk, and all that its sender writes to the connection afterwards. */
type Hang = (text: string, sender: VirtualConnection) => boolean;

export class VirtualPeerPorts {
  hangs: Hang = () => false;
  /** Both ends of every connection. */
  readonly connections: VirtualConnection[] = [];
  readonly #cluster: VirtualCluster;

  private constructor(cluster: VirtualCluster) {
    this.#cluster = cluster;
  }

  /** Replaces all connections with observed ones, and waits until the peers count as connected. */
  static async observe(cluster: VirtualCluster): Promise<VirtualPeerPorts> {
    const ports = new VirtualPeerPorts(cluster);
    const { internet } = cluster;
    const add = internet.add.bind(internet);
    internet.add = (connection) => {
      add(connection);
      ports.connections.push(connection);
      const write = connection.write.bind(connection);
      let isHung = false;
      connection.write = (bytes) => (isHung ||= ports.hangs(Buffer.from(bytes).toString(), connection)) || write(bytes);
    };
    for (const { host } of cluster.members) internet.reset(host);
    await cluster.scheduler.runFor(6_000);
    return ports;
  }

  /** Resets the connections that the members have accepted. */
  reset(members: readonly VirtualMember[]): void {
    for (const connection of this.connections) {
      const { local } = connection;
      if ("path" in local || !members.some(({ peerUrl }) => peerUrl.endsWith(`/${local.host}:${local.port}`))) continue;
      connection.peer?.reset();
      connection.reset();
    }
  }

  /** The member's peer URL loses its connections and refuses new ones, while the member still dials out. */
  async restart(member: VirtualMember, downMs: number): Promise<void> {
    const { internet, members, scheduler } = this.#cluster;
    for (const { host } of members) internet.link(host, member.host).dials = "refused";
    this.reset([member]);
    await scheduler.runFor(downMs);
    internet.healAll();
  }
}
