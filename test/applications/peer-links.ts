/**
 * TCP relays in front of the members' peer ports, which can cut or throttle the connections of one member. TLS passes
 * through unchanged, so a relay recognizes that member's connections by the owner of the socket. This needs Linux, but not root.
 */
import { once } from "node:events";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import type { ClusterMember } from "../support/cluster.ts";

/** A relay listens on this address, at the port on which its member listens on 127.0.0.1. */
export const relayHost = "127.0.0.2";

/** The rate of a slow link, for each connection and direction. */
const slowBytesPerMs = 100;

export type LinkState = "up" | "down" | "slow";

export class PeerLinks {
  /** The member whose links have the state. */
  readonly #affected: ClusterMember;
  readonly #servers: Server[] = [];
  /** The value is whether the socket belongs to a link of the affected member. */
  readonly #sockets = new Map<Socket, boolean>();
  #state: LinkState = "up";

  constructor(affected: ClusterMember) {
    this.#affected = affected;
  }

  async open(members: readonly ClusterMember[]): Promise<void> {
    for (const to of members) {
      const server = createServer({ noDelay: true }, (socket) => this.#relay(socket, to));
      this.#servers.push(server);
      await once(server.listen(to.ports.peer, relayHost), "listening");
    }
  }

  /** Connections end when their link goes down or returns. */
  set(state: LinkState): void {
    const resets = state === "down" || this.#state === "down";
    this.#state = state;
    for (const [socket, isAffected] of this.#sockets) if (resets && isAffected) socket.destroy();
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets.keys()) socket.destroy();
  }

  #relay(accepted: Socket, to: ClusterMember): void {
    if (to.process === undefined) return void accepted.destroy();
    const isAffected = to === this.#affected || isDialedBy(this.#affected, accepted);
    this.#track(accepted, isAffected);
    // Closing the connection would make the member dial again at once, and looking up a socket is costly.
    if (isAffected && this.#state === "down") return void accepted.resume();
    const dialed = connect({ host: "127.0.0.1", port: to.ports.peer, noDelay: true });
    this.#track(dialed, isAffected);
    this.#forward(accepted, dialed, isAffected);
    this.#forward(dialed, accepted, isAffected);
  }

  #track(socket: Socket, isAffected: boolean): void {
    this.#sockets.set(socket, isAffected);
    socket.on("error", () => undefined); // "close" follows
    socket.once("close", () => this.#sockets.delete(socket));
  }

  #forward(source: Socket, target: Socket, isAffected: boolean): void {
    source.on("data", (chunk: Buffer) => {
      source.pause();
      target.write(chunk, () => {
        if (isAffected && this.#state === "slow") setTimeout(() => source.resume(), chunk.length / slowBytesPerMs);
        else source.resume();
      });
    });
    source.once("close", () => target.destroySoon());
  }
}

/** Whether the member's process has the other end of an accepted connection. */
function isDialedBy({ process }: ClusterMember, socket: Socket): boolean {
  if (process?.hasExited !== false) return false;
  const [local, remote] = [socket.remotePort, socket.localPort].map((port = 0) => port.toString(16).padStart(4, "0"));
  const row = new RegExp(`:${local} \\w+:${remote} 01(?: +\\S+){5} +(\\d+)`, "i");
  const inode = row.exec(readFileSync("/proc/net/tcp", "latin1"))?.[1];
  const folder = `/proc/${process.pid}/fd`;
  return readdirSync(folder).some((fd) => {
    try {
      return readlinkSync(`${folder}/${fd}`) === `socket:[${inode}]`;
    } catch {
      return false; // It has just been closed.
    }
  });
}
