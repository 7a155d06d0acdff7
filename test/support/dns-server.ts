/** A UDP DNS server with configurable A, AAAA, PTR and SRV records. Format: RFC 1035, RFC 2782. */
import { createSocket, type Socket } from "node:dgram";
import { parseIp } from "../../src/base/ip.ts";

const Type = { A: 1, PTR: 12, AAAA: 28, SRV: 33 } as const;
const inClass = 1;
const nameError = 3;
const refused = 5;
const headerBytes = 12;

export interface Zone {
  /** Host → IP addresses. */
  readonly addresses?: Readonly<Record<string, readonly string[]>>;
  /** `1.0.0.10.in-addr.arpa` → host names. */
  readonly names?: Readonly<Record<string, readonly string[]>>;
  /** `_service._tcp.domain` → records. */
  readonly services?: Readonly<Record<string, readonly SrvTarget[]>>;
  /** Queries that get no response: `host`, or `host 28` for one record type. */
  readonly silent?: readonly string[];
  /** Delays every response. */
  readonly delayMs?: number;
  /** Responds to every query with REFUSED. */
  readonly refuses?: boolean;
}

export interface SrvTarget {
  readonly target: string;
  readonly port: number;
  readonly priority?: number;
}

export class DnsServer {
  readonly queries: string[] = [];
  readonly #socket: Socket;
  readonly #delayTimers = new Set<NodeJS.Timeout>();
  zone: Zone;

  private constructor(socket: Socket, zone: Zone) {
    this.#socket = socket;
    this.zone = zone;
    socket.on("message", (query, from) => {
      const response = this.#respond(query);
      if (response === undefined) return;
      const send = (): void => socket.send(response, from.port, from.address, () => undefined);
      if (this.zone.delayMs === undefined) send();
      else this.#delayTimers.add(setTimeout(send, this.zone.delayMs));
    });
  }

  /** @throws if the address cannot be bound. Port 53 requires privileges. */
  static start(zone: Zone, { host = "127.0.0.1", port = 0 } = {}): Promise<DnsServer> {
    const socket = createSocket("udp4");
    return new Promise((resolve, reject) => {
      socket.once("error", reject);
      socket.bind(port, host, () => resolve(new DnsServer(socket, zone)));
    });
  }

  /** `host:port` */
  get address(): string {
    const { address, port } = this.#socket.address();
    return `${address}:${port}`;
  }

  close(): Promise<void> {
    for (const timer of this.#delayTimers) clearTimeout(timer);
    return new Promise((resolve) => this.#socket.close(() => resolve()));
  }

  #respond(query: Buffer): Buffer | undefined {
    const labels: string[] = [];
    let at = headerBytes;
    while (query[at] > 0) {
      labels.push(query.toString("latin1", at + 1, at + 1 + query[at]));
      at += query[at] + 1;
    }
    const name = labels.join(".").toLowerCase();
    const type = query.readUInt16BE(at + 1);
    const question = query.subarray(headerBytes, at + 5);
    this.queries.push(`${name} ${type}`);
    if (this.zone.silent?.some((each) => each === name || each === `${name} ${type}`) === true) return undefined;
    const { addresses = {}, names = {}, services = {} } = this.zone;
    const known = [addresses, names, services].flatMap((records) => Object.keys(records));
    const records = this.zone.refuses === true ? [] : this.#records(name, type);
    const code = this.zone.refuses === true ? refused : known.includes(name) ? 0 : nameError;
    const header = Buffer.alloc(headerBytes);
    header.writeUInt16BE(query.readUInt16BE(0), 0);
    header.writeUInt16BE(0x8580 | code, 2); // an authoritative response
    header.writeUInt16BE(1, 4);
    header.writeUInt16BE(records.length, 6);
    return Buffer.concat([header, question, ...records.map((data) => record(type, data))]);
  }

  #records(name: string, type: number): Buffer[] {
    if (type === Type.A || type === Type.AAAA) {
      const all = (this.zone.addresses?.[name] ?? []).map((ip) => Buffer.from(parseIp(ip)?.bytes ?? []));
      return all.filter(({ length }) => length === (type === Type.A ? 4 : 16));
    }
    if (type === Type.PTR) return (this.zone.names?.[name] ?? []).map(encodeName);
    if (type !== Type.SRV) return [];
    return (this.zone.services?.[name] ?? []).map(({ target, port, priority = 0 }) => {
      const numbers = Buffer.alloc(6);
      numbers.writeUInt16BE(priority, 0);
      numbers.writeUInt16BE(port, 4);
      return Buffer.concat([numbers, encodeName(target)]);
    });
  }
}

/** A resource record whose name points to the question's name, right after the header. */
function record(type: number, data: Buffer): Buffer {
  const head = Buffer.alloc(12);
  head.writeUInt16BE(0xc000 | headerBytes, 0);
  head.writeUInt16BE(type, 2);
  head.writeUInt16BE(inClass, 4);
  head.writeUInt16BE(data.length, 10);
  return Buffer.concat([head, data]);
}

function encodeName(name: string): Buffer {
  const labels = name.split(".").filter((label) => label !== "");
  return Buffer.concat([...labels.flatMap((label) => [Buffer.of(label.length), Buffer.from(label)]), Buffer.of(0)]);
}
