/**
 * Gives each member its own Linux network namespace on a bridge, so that traffic between members can be cut in either
 * direction, delayed or dropped. This needs root. Without root all members share the loopback interface, and no network
 * fault is possible.
 */
import { spawnSync } from "node:child_process";
import { Relays, type Shape } from "./relays.ts";

/** The peer port, if members have their own addresses. */
export const peerPort = 2380;

export interface Network {
  readonly canCut: boolean;
  readonly canShape: boolean;
  /** The address on which the member listens and clients reach it. */
  addressOf(member: number): string;
  /** The address at which its peers reach it. */
  peerAddressOf(member: number): string;
  /** The command prefix that runs a program in the member's namespace. */
  commandOf(member: number): readonly string[];
  /** Drops all traffic from one member to another. The reverse direction is unaffected. */
  cut(from: number, to: number): void;
  /** Applies delay and loss to the member's outgoing traffic; undefined removes them. */
  shape(member: number, shape: Shape | undefined): void;
  /** Removes all cuts and traffic shaping. */
  heal(): void;
  close(): void;
}

export async function openNetwork(members: number): Promise<Network> {
  const isAllowed = tryIp("link", "show") && process.getuid?.() === 0;
  return (isAllowed ? await Namespaces.open(members) : undefined) ?? loopback;
}

function tryIp(...args: string[]): boolean {
  return spawnSync("ip", args, { stdio: "ignore" }).status === 0;
}

const loopback: Network = {
  canCut: false,
  canShape: false,
  addressOf: () => "127.0.0.1",
  peerAddressOf: () => "127.0.0.1",
  commandOf: () => [],
  cut: () => undefined,
  shape: () => undefined,
  heal: () => undefined,
  close: () => undefined,
};

class Namespaces implements Network {
  readonly canCut = true;
  readonly canShape = true;
  readonly #members: number;
  /** Used if the kernel lacks `netem`. */
  readonly #relays: Relays | undefined;
  /** Derived from the process ID, so that concurrent runs do not collide. */
  readonly #id = process.pid % 10_000;
  readonly #subnet = `10.${100 + (process.pid % 100)}.${process.pid % 250}`;
  readonly #cuts = new Set<string>();
  readonly #shaped = new Set<number>();

  private constructor(members: number) {
    this.#members = members;
    this.#build();
    const probe = ["tc", "qdisc", "replace", "dev", "eth0", "root", "netem", "delay", "0ms"];
    const hasNetem = tryIp("netns", "exec", this.#name(0), ...probe);
    if (hasNetem) this.#runIn(0, "tc", "qdisc", "del", "dev", "eth0", "root");
    else
      this.#relays = new Relays({
        ...this.#relayAddresses,
        addressOf: (member) => this.addressOf(member),
        port: peerPort,
      });
  }

  /** Undefined if network namespaces are not available. */
  static async open(members: number): Promise<Namespaces | undefined> {
    if (!tryIp("netns", "add", `q${process.pid % 10_000}-probe`)) return undefined;
    tryIp("netns", "del", `q${process.pid % 10_000}-probe`);
    try {
      const namespaces = new Namespaces(members);
      await namespaces.#relays?.open(members);
      return namespaces;
    } catch (error) {
      console.log(`no network namespaces: ${String(error)}`);
      return undefined;
    }
  }

  addressOf(member: number): string {
    return `${this.#subnet}.${member + 1}`;
  }

  peerAddressOf(member: number): string {
    return this.#relays === undefined ? this.addressOf(member) : this.#relayAddresses.relayOf(member);
  }

  commandOf(member: number): readonly string[] {
    return ["ip", "netns", "exec", this.#name(member)];
  }

  cut(from: number, to: number): void {
    const cut = `${from} ${to}`;
    if (this.#cuts.has(cut)) return;
    this.#cuts.add(cut);
    for (const address of this.#addressesOf(to)) this.#runIn(from, "ip", "route", "replace", "blackhole", address);
  }

  shape(member: number, shape: Shape | undefined): void {
    if (shape === undefined) this.#shaped.delete(member);
    else this.#shaped.add(member);
    if (this.#relays !== undefined) return this.#relays.shape(member, shape);
    if (shape === undefined) this.#runIn(member, "tc", "qdisc", "del", "dev", "eth0", "root");
    else {
      const netem = ["delay", `${shape.delayMs}ms`, "loss", `${shape.lossRate * 100}%`];
      this.#runIn(member, "tc", "qdisc", "replace", "dev", "eth0", "root", "netem", ...netem);
    }
  }

  heal(): void {
    for (const cut of this.#cuts) {
      const [from, to] = cut.split(" ").map(Number);
      for (const address of this.#addressesOf(to)) this.#runIn(from, "ip", "route", "del", "blackhole", address);
    }
    this.#cuts.clear();
    for (const member of this.#shaped) this.shape(member, undefined);
  }

  close(): void {
    this.#relays?.close();
    for (let member = 0; member < this.#members; member++) tryIp("netns", "del", this.#name(member));
    tryIp("link", "del", this.#bridge);
  }

  get #relayAddresses() {
    return {
      relayOf: (member: number) => `${this.#subnet}.${101 + member}`,
      sourceOf: (member: number) => `${this.#subnet}.${201 + member}`,
    };
  }

  /** Every address under which peers see the member. */
  #addressesOf(member: number): string[] {
    const { relayOf, sourceOf } = this.#relayAddresses;
    return [this.addressOf(member), relayOf(member), sourceOf(member)].map((address) => `${address}/32`);
  }

  get #bridge(): string {
    return `qbr${this.#id}`;
  }

  #name(member: number): string {
    return `q${this.#id}-${member}`;
  }

  #build(): void {
    const ip = (...args: string[]): void => {
      const { status, stderr } = spawnSync("ip", args, { encoding: "utf8" });
      if (status === 0) return;
      this.close();
      throw new Error(`ip ${args.join(" ")}: ${stderr.trim()}`);
    };
    ip("link", "add", this.#bridge, "type", "bridge");
    ip("addr", "add", `${this.#subnet}.254/24`, "dev", this.#bridge);
    ip("link", "set", this.#bridge, "up");
    for (let member = 0; member < this.#members; member++) {
      const { relayOf, sourceOf } = this.#relayAddresses;
      ip("addr", "add", `${relayOf(member)}/24`, "dev", this.#bridge);
      ip("addr", "add", `${sourceOf(member)}/24`, "dev", this.#bridge);
      const [name, outer, inner] = [this.#name(member), `qv${this.#id}${member}`, `qw${this.#id}${member}`];
      ip("netns", "add", name);
      ip("link", "add", outer, "type", "veth", "peer", "name", inner);
      ip("link", "set", outer, "master", this.#bridge, "up");
      ip("link", "set", inner, "netns", name);
      ip("-n", name, "link", "set", inner, "name", "eth0");
      ip("-n", name, "addr", "add", `${this.addressOf(member)}/24`, "dev", "eth0");
      ip("-n", name, "link", "set", "eth0", "up");
      ip("-n", name, "link", "set", "lo", "up");
    }
  }

  /** @throws if the command fails, because the run would otherwise continue without its fault. */
  #runIn(member: number, ...command: string[]): void {
    const { status, stderr } = spawnSync("ip", ["netns", "exec", this.#name(member), ...command], { encoding: "utf8" });
    if (status !== 0) throw new Error(`${command.join(" ")} for m${member}: ${stderr}`);
  }
}
