/**
 * Injects network faults between members without privileges. Peers reach each member through a TCP relay, which reads
 * their plaintext requests for the sender and the path.
 */
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";

/** A throttled connection makes enough progress that neither program closes it. */
const trickle = { bytes: 256, intervalMs: 200 };

/** The relays of one cluster. Their faults affect the connections from and to one member. */
export class PeerRelays {
  /** The hexadecimal ID of that member. */
  memberId = "";
  /** Data is discarded, as by a firewall. */
  isPartitioned = false;
  /** The member receives slowly on connections whose request line matches. */
  throttled: RegExp | undefined;
  readonly links = new Set<Link>();
  readonly #servers = new Map<number, Server>();

  /** @param isAffected - the relay leads to the member with the faults. */
  async open(ports: { relay: number; peer: number }, isAffected: boolean): Promise<void> {
    const server = createServer((accepted) => {
      this.links.add(new Link(this, accepted, connect(ports.peer, "127.0.0.1"), isAffected));
    });
    this.#servers.set(ports.relay, server);
    await once(server.listen(ports.relay, "127.0.0.1"), "listening");
  }

  /** A relay listens only while its member runs, so that the peers of a dead member are refused. */
  close(port: number): void {
    this.#servers.get(port)?.close();
  }

  affect(memberId: string): void {
    this.memberId = memberId;
  }

  partition(): void {
    this.isPartitioned = true;
  }

  throttle(requestLine: RegExp): void {
    this.throttled = requestLine;
  }

  /** The bytes that throttling holds back. */
  backlog(): number {
    return [...this.links].reduce((sum, link) => sum + link.backlog, 0);
  }

  /** Ends the partition. Connections that lost data are closed. */
  reconnect(): void {
    this.isPartitioned = false;
    for (const link of this.links) if (link.hasLostData) link.destroy();
  }

  heal(): void {
    this.reconnect();
    this.throttled = undefined;
    for (const link of this.links) link.flush(Infinity);
  }
}

/** One relayed connection. */
class Link {
  hasLostData = false;
  readonly #relays: PeerRelays;
  readonly #sockets: readonly Socket[];
  readonly #leadsToAffected: boolean;
  #sender: string | undefined;
  #requestLine = "";
  readonly #held: Buffer[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(relays: PeerRelays, accepted: Socket, dialed: Socket, leadsToAffected: boolean) {
    this.#relays = relays;
    this.#sockets = [accepted, dialed];
    this.#leadsToAffected = leadsToAffected;
    accepted.on("data", (chunk: Buffer) => {
      const head = chunk.toString("latin1", 0, 1000);
      this.#requestLine = /^(GET|POST) \/\S*/.exec(head)?.[0] ?? this.#requestLine;
      this.#sender ??= /\r\nx-server-from: (\w+)/i.exec(head)?.[1];
    });
    this.#forward(accepted, dialed);
    this.#forward(dialed, accepted);
  }

  get backlog(): number {
    return this.#held.reduce((sum, chunk) => sum + chunk.length, 0);
  }

  flush(bytes: number): void {
    if (this.#held.length === 0 || this.#drops()) return;
    for (let left = bytes; left > 0 && this.#held.length > 0;) {
      const [chunk] = this.#held;
      this.#affected()?.write(chunk.subarray(0, left));
      if (chunk.length > left) this.#held[0] = chunk.subarray(left);
      else this.#held.shift();
      left -= chunk.length;
    }
  }

  destroy(): void {
    clearInterval(this.#timer);
    this.#relays.links.delete(this);
    for (const socket of this.#sockets) socket.destroy();
  }

  #forward(source: Socket, target: Socket): void {
    source.setNoDelay(true);
    source.on("error", () => {}); // "close" follows
    source.on("data", (chunk: Buffer) => {
      if (this.#drops()) return;
      if (this.#relays.throttled?.test(this.#requestLine) !== true || target !== this.#affected()) {
        target.write(chunk);
        return;
      }
      this.#held.push(chunk);
      this.#timer ??= setInterval(() => this.flush(trickle.bytes), trickle.intervalMs);
    });
    source.once("close", () => {
      if (this.#sockets.every(({ destroyed }) => destroyed)) this.destroy();
      else if (!this.#drops()) target.end();
    });
  }

  /**
   * The socket to the member with the faults, if it is one of the two ends. Only Raft's requests name their sender. The
   * other members need no others among themselves, so those count as that member's.
   */
  #affected(): Socket | undefined {
    const [accepted, dialed] = this.#sockets;
    if (this.#leadsToAffected) return dialed;
    return (this.#sender ?? this.#relays.memberId) === this.#relays.memberId ? accepted : undefined;
  }

  #drops(): boolean {
    return (this.hasLostData ||= this.#relays.isPartitioned && this.#affected() !== undefined);
  }
}
