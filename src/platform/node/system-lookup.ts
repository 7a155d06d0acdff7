/**
 * Resolves names through the sources other than files and DNS (mDNS, LDAP, the machine's own name) that `hosts:` in
 * `/etc/nsswitch.conf` lists. They can be queried only through the C library, which may block a pool thread that disk
 * I/O needs. So one name is looked up at a time, and concurrent callers get an empty result.
 */
import { lookup } from "node:dns/promises";
import { orTimeout } from "../or-timeout.ts";
import { NodeClock } from "./clock.ts";
import { parsedFile } from "./parsed-file.ts";
import type { ReloadedFiles } from "./reloaded-files.ts";

/** How long a negative result is cached, because members that are down are dialled ten times a second. */
const negativeTtlMs = 10_000;
const negativeCacheMax = 1000;
const lookupTimeoutMs = 10_000;

/** The sources that `NodeResolver` implements itself. */
const ownSources = new Set(["files", "dns"]);

export class SystemLookup {
  readonly #hasOtherSources: ReloadedFiles<boolean>;
  /** Negative cache: name → expiry time. */
  readonly #negativeCache = new Map<string, number>();
  #isBusy = false;

  constructor(nsswitch = "/etc/nsswitch.conf") {
    this.#hasOtherSources = parsedFile(nsswitch, hasOtherSources);
  }

  /** Empty if the name is unknown or no lookup is possible now. Never rejects. */
  async lookup(name: string): Promise<readonly string[]> {
    if (!(await this.#hasOtherSources.current())) return [];
    if (this.#isBusy || (this.#negativeCache.get(name) ?? 0) > performance.now()) return [];
    this.#isBusy = true;
    const result = lookup(name, { all: true })
      .then((found) => found.map(({ address }) => address))
      .catch(() => {
        if (this.#negativeCache.size >= negativeCacheMax) this.#negativeCache.clear();
        this.#negativeCache.set(name, performance.now() + negativeTtlMs);
        return [];
      })
      .finally(() => {
        this.#isBusy = false;
      });
    return orTimeout(new NodeClock(), result, lookupTimeoutMs, () => []);
  }
}

/** Whether nsswitch.conf lists other host sources, as in `hosts: files mdns4_minimal [NOTFOUND=return] dns`. */
export function hasOtherSources(text: string): boolean {
  const line = /^\s*hosts:(.*)$/m.exec(text)?.[1] ?? "";
  const sources = line.replace(/#.*/, "").replace(/\[[^\]]*\]/g, " ");
  return sources.split(/\s+/).some((source) => source !== "" && !ownSources.has(source));
}
