/**
 * Emulates `netem` where the kernel lacks it. Peers reach each member through a TCP relay, which identifies the sender
 * by its address and delays its data. Packet loss is modelled as TCP's retransmission delay. Data stays in order.
 */
import { connect, createServer, type Server, type Socket } from "node:net";

export interface Shape {
  readonly delayMs: number;
  /** From 0 to 1, for each chunk that a member sends. */
  readonly lossRate: number;
}

/** TCP's minimum retransmission timeout; it doubles with each further loss. */
const retransmissionMs = 200;
/** The maximum bytes in flight per connection and direction, like a socket's buffers. */
const bytesInFlightMax = 4 << 20;

export interface RelayAddresses {
  /** The relay address at which peers reach a member. */
  readonly relayOf: (member: number) => string;
  /** The source address from which the relay connects on behalf of a member. */
  readonly sourceOf: (member: number) => string;
  readonly addressOf: (member: number) => string;
  readonly port: number;
}

export class Relays {
  readonly #addresses: RelayAddresses;
  readonly #shapes = new Map<number, Shape>();
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  constructor(addresses: RelayAddresses) {
    this.#addresses = addresses;
  }

  async open(members: number): Promise<void> {
    const numbers = Array.from({ length: members }, (_, number) => number);
    const memberAt = new Map(numbers.map((number) => [this.#addresses.addressOf(number), number]));
    for (const to of numbers) {
      const server = createServer({ allowHalfOpen: true }, (socket) => {
        const from = memberAt.get(socket.remoteAddress ?? "");
        if (from === undefined) socket.destroy();
        else this.#relay(socket, from, to);
      });
      this.#servers.push(server);
      await new Promise<void>((resolve, reject) => {
        server.once("error", reject);
        server.listen(this.#addresses.port, this.#addresses.relayOf(to), resolve);
      });
    }
  }

  /** Shapes what the member sends from now on; undefined removes the shaping. */
  shape(member: number, shape: Shape | undefined): void {
    if (shape === undefined) this.#shapes.delete(member);
    else this.#shapes.set(member, shape);
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #relay(accepted: Socket, from: number, to: number): void {
    const { addressOf, sourceOf, port } = this.#addresses;
    const dialed = connect({
      host: addressOf(to),
      port,
      localAddress: sourceOf(from),
      allowHalfOpen: true,
      noDelay: true,
    });
    accepted.setNoDelay(true);
    for (const socket of [accepted, dialed]) {
      this.#sockets.add(socket);
      socket.on("error", () => undefined); // "close" follows
      socket.once("close", () => this.#sockets.delete(socket));
    }
    this.#forward(accepted, dialed, from);
    this.#forward(dialed, accepted, to);
  }

  /** Forwards from one socket to the other, with the current delay of `sender`. */
  #forward(source: Socket, target: Socket, sender: number): void {
    let lastMs = 0;
    let inFlight = 0;
    const waiting: (() => void)[] = [];
    const enqueue = (action: () => void): void => {
      lastMs = Math.max(lastMs, performance.now() + this.#delayOf(sender));
      waiting.push(action);
      // Timers with millisecond resolution may fire out of order, so each runs the oldest queued action.
      setTimeout(() => waiting.shift()?.(), Math.max(0, lastMs - performance.now()));
    };
    source.on("data", (chunk: Buffer) => {
      inFlight += chunk.length;
      if (inFlight > bytesInFlightMax) source.pause();
      enqueue(() => {
        inFlight -= chunk.length;
        if (inFlight <= bytesInFlightMax) source.resume();
        if (!target.destroyed) target.write(chunk);
      });
    });
    source.on("end", () => enqueue(() => target.end()));
    source.once("close", (hasFailed: boolean) => {
      if (hasFailed) enqueue(() => target.destroy());
    });
  }

  #delayOf(sender: number): number {
    const { delayMs, lossRate } = this.#shapes.get(sender) ?? { delayMs: 0, lossRate: 0 };
    let totalMs = delayMs;
    for (let wait = retransmissionMs; Math.random() < lossRate; wait *= 2) totalMs += wait;
    return totalMs;
  }
}
