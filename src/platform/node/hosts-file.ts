/**
 * Forward and reverse lookups in `/etc/hosts`. Every name on a line belongs to its address, and an address may appear
 * on several lines. The C library's reverse lookup returns only the first name.
 *
 *     10.0.0.1   m1.example.com m1     # comment
 *
 * @see Go net/hosts.go
 */
import { formatIp, isMappedV4, parseIp } from "../../base/ip.ts";
import { parsedFile } from "./parsed-file.ts";
import type { ReloadedFiles } from "./reloaded-files.ts";

interface Hosts {
  /** By lowercase name, without a trailing dot. */
  readonly addresses: ReadonlyMap<string, readonly string[]>;
  /** By address as {@link formatIp} writes it. */
  readonly names: ReadonlyMap<string, readonly string[]>;
}

export class HostsFile {
  readonly #file: ReloadedFiles<Hosts>;

  constructor(path = "/etc/hosts") {
    this.#file = parsedFile(path, parseHosts);
  }

  /** The addresses in file order; empty for an unknown name. Ignores case and a trailing dot. */
  async addressesOf(name: string): Promise<readonly string[]> {
    return (await this.#file.current()).addresses.get(keyOf(name)) ?? [];
  }

  /** The names as written, in file order. @param address - may be an IPv4-mapped IPv6 address. */
  async namesOf(address: string): Promise<readonly string[]> {
    const ip = parseIp(address);
    if (ip === undefined) return [];
    const { names } = await this.#file.current();
    const unmapped = isMappedV4(ip.bytes) ? { bytes: ip.bytes.slice(12), zone: "" } : ip;
    return names.get(formatIp(ip)) ?? names.get(formatIp(unmapped)) ?? [];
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
    const canonical = formatIp(ip);
    for (const name of lineNames) {
      add(addresses, keyOf(name), canonical);
      add(names, canonical, name);
    }
  }
  return { addresses, names };
}

function add(lists: Map<string, string[]>, key: string, value: string): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [value]);
  else if (!list.includes(value)) list.push(value);
}
