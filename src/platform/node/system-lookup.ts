/**
 * Names that neither the hosts file nor a name server knows, but another source of the machine may (mDNS, LDAP, the
 * machine's own name): `hosts:` in `/etc/nsswitch.conf` lists them. They can be queried only through the C library,
 * which may block a pool thread that disk I/O needs. So one name is looked up at a time, and concurrent callers get an
 * empty result.
 */
import { lookup } from "node:dns/promises";
import { parsedFile } from "./parsed-file.ts";
import type { ReloadedFiles } from "./reloaded-files.ts";

/** How long a negative result is cached, because members that are down are dialled ten times a second. */
const unknownMs = 10_000;
const unknownMax = 1000;
/** Timeout of a lookup. */
const patienceMs = 10_000;

/** What the resolver does itself. */
const ownSources = new Set(["files", "dns"]);

export class SystemLookup {
  readonly #hasOthers: ReloadedFiles<boolean>;
  /** Name → when it may be asked for again. */
  readonly #unknown = new Map<string, number>();
  #isBusy = false;

  constructor(nsswitch = "/etc/nsswitch.conf") {
    this.#hasOthers = parsedFile(nsswitch, hasOtherSources);
  }

  /** Empty if the name is unknown or no lookup is possible now. Never rejects. */
  async lookup(name: string): Promise<readonly string[]> {
    if (!(await this.#hasOthers.current())) return [];
    if (this.#isBusy || (this.#unknown.get(name) ?? 0) > performance.now()) return [];
    this.#isBusy = true;
    const asked = lookup(name, { all: true })
      .then((found) => found.map(({ address }) => address))
      .catch(() => {
        if (this.#unknown.size >= unknownMax) this.#unknown.clear();
        this.#unknown.set(name, performance.now() + unknownMs);
        return [];
      })
      .finally(() => {
        this.#isBusy = false;
      });
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<readonly string[]>((resolve) => {
      timer = setTimeout(() => resolve([]), patienceMs);
    });
    return Promise.race([asked, late]).finally(() => clearTimeout(timer));
  }
}

/** `hosts: files mdns4_minimal [NOTFOUND=return] dns` has. */
export function hasOtherSources(text: string): boolean {
  const line = /^\s*hosts:(.*)$/m.exec(text)?.[1] ?? "";
  const sources = line.replace(/#.*/, "").replace(/\[[^\]]*\]/g, " ");
  return sources.split(/\s+/).some((source) => source !== "" && !ownSources.has(source));
}
