/**
 * `/etc/hosts`, both ways: each name of a line is a name of its address, and an address may stand in several lines. The
 * system's own look-ups backward give only the first name.
 *
 *     10.0.0.1   m1.example.com m1     # comment
 *
 * @see Go net/hosts.go
 */
import { formatIp, isMappedV4, parseIp } from "../../base/ip.ts";
import { parsedFile } from "./parsed-file.ts";
import type { ReloadedFiles } from "./reloaded-files.ts";

interface Hosts {
  /** By name in small letters, without the dot at the end. */
  readonly addresses: ReadonlyMap<string, readonly string[]>;
  /** By address as {@link formatIp} writes it. */
  readonly names: ReadonlyMap<string, readonly string[]>;
}

export class HostsFile {
  readonly #file: ReloadedFiles<Hosts>;

  constructor(path = "/etc/hosts") {
    this.#file = parsedFile(path, parseHosts);
  }

  /** In the order of the file; none for a name that is not there. Capitals and a dot at the end make no difference. */
  async addressesOf(name: string): Promise<readonly string[]> {
    return (await this.#file.current()).addresses.get(keyOf(name)) ?? [];
  }

  /** As they are written, in the order of the file. @param address - also as IPv4 in the clothes of IPv6. */
  async namesOf(address: string): Promise<readonly string[]> {
    const ip = parseIp(address);
    if (ip === undefined) return [];
    const { names } = await this.#file.current();
    const plain = isMappedV4(ip.bytes) ? { bytes: ip.bytes.slice(12), zone: "" } : ip;
    return names.get(formatIp(ip)) ?? names.get(formatIp(plain)) ?? [];
  }
}

function keyOf(name: string): string {
  return name.toLowerCase().replace(/(?<=.)\.$/, "");
}

function parseHosts(text: string): Hosts {
  const addresses = new Map<string, string[]>();
  const names = new Map<string, string[]>();
  for (const line of text.split("\n")) {
    const [address = "", ...lineNames] = line.replace(/#.*/, "").split(/\s+/).filter(Boolean);
    const ip = parseIp(address);
    if (ip === undefined) continue;
    const known = formatIp(ip);
    for (const name of lineNames) {
      add(addresses, keyOf(name), known);
      add(names, known, name);
    }
  }
  return { addresses, names };
}

function add(lists: Map<string, string[]>, key: string, value: string): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [value]);
  else if (!list.includes(value)) list.push(value);
}
